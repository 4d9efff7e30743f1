/** Builds the guide's application from a built copy's own template and manual, so that the benchmark follows both. */
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { PACKAGE_DIR } from '../../../dist/base/util/package.js'
import { FIRMS } from './scene.ts'

export const VERSION = 'office'

/** Two more calls stand in for the invitations, and for years of orders. */
const SEEDS = `import * as v from 'valibot'
import { call } from './calls.ts'
import { addMember, ORGANIZATIONS } from './members.ts'
const calls = {
  enrol: call(v.any(), (people, ledger) => people.forEach(([firm, key]) => addMember(ledger, firm, 'A colleague', 'editor', key))),
  fill: call(v.number(), (count, ledger) => {
    const insert = ledger.db.prepare("INSERT INTO orders (buyer, supplier, item, status) VALUES (?, ?, ?, 'approved')")
    for (let at = 0; at < count; at++) insert.run(ORGANIZATIONS[at % 4], ORGANIZATIONS[(at + 1 + at % 3) % 4], 'Rivets, lot ' + at)
  }),`

function find(text: string, pattern: RegExp): string {
  const found = pattern.exec(text)?.[1]
  if (found === undefined) throw new Error(`the guide or the template lacks ${pattern}`)
  return found
}

/** Returns the contract's folder, and the page's hooks and actions as a CommonJS module. */
export function buildProject(packageDir: string, dir: string): { contract: string; page: string } {
  const [sources, contract] = [join(dir, 'sources'), join(dir, 'contract')]
  cpSync(join(packageDir, 'templates/web'), sources, { recursive: true })
  const read = (path: string): string => readFileSync(join(sources, path), 'utf8')
  const guide = readFileSync(join(packageDir, 'docs/web-application.md'), 'utf8')
  const printed = (path: string): string => find(guide, new RegExp(`${path}\`:\\s+\`{3}\\w+\n(.*?)\`{3}`, 's'))
  writeFileSync(join(sources, 'src/orders.ts'), printed('src/orders.ts'))
  writeFileSync(join(sources, 'src/contract.ts'), printed('src/contract.ts').replace('const calls = {', SEEDS))
  const adminLinks = Object.fromEntries(FIRMS.map((firm) => [firm, { key: '', expires: 0 }]))
  buildSync({
    entryPoints: [join(sources, 'src/contract.ts')],
    outfile: join(contract, 'bin/contract.mjs'),
    bundle: true,
    sourcemap: true,
    format: 'esm',
    platform: 'node',
    define: { 'globalThis.BUILT': JSON.stringify({ version: VERSION, adminLinks }) },
    alias: { 'hp-p2p/contract': join(packageDir, 'dist/sdk/contract.js') },
    nodePaths: [join(PACKAGE_DIR, 'node_modules')]
  })
  const settings = { ...JSON.parse(read('contract.json')), name: 'office', build: undefined, deploybuild: undefined }
  writeFileSync(join(contract, 'contract.json'), JSON.stringify(settings))
  const contents = `import * as live from './live.ts'
export { api } from './actions.ts'
export const useSession = () => live.${find(read('web/app.tsx'), /(useLive\('session'.*)/)}
export const useOrders = (search = '', id) => live.${find(printed('web/orders.tsx'), /(use\w+\('orders'.*)/)}`
  const { outputFiles } = buildSync({
    stdin: { contents, resolveDir: join(sources, 'web') },
    bundle: true,
    write: false,
    format: 'cjs',
    // The copy that is compared with this one may import its modules as .js.
    external: ['react', 'hp-p2p/client', './network.*', './settings.*']
  })
  return { contract, page: outputFiles[0]?.text as string }
}
