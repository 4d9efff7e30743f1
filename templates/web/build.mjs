// Builds the program that nodes get: the contract as one file in bin/, and the page in public/.
//
// By default, the program is for development and tests. With --deploy, which only `hp-p2p new` and `hp-p2p deploy` give,
// it is for a real network, and goes into a folder of theirs. So neither program can be taken for the other.
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { basename, resolve } from 'node:path'

/** Packages with compiled parts or files of their own cannot be bundled. Those that are installed are copied instead. */
const COPIED = ['better-sqlite3']
/** These serve only a package's installation. */
const LEFT_OUT = /(^|\/)(prebuild-install|obj|obj\.target|\.deps)$|\.(c|cpp|h|hpp|a|mk|gypi?)$|\/Makefile$/
/** The version is a hash of the program, and replaces this text in it. */
const NO_VERSION = '<the version follows>'

process.chdir(import.meta.dirname)
const readPackage = (folder) => JSON.parse(readFileSync(`${folder}/package.json`, 'utf8'))

const { dependencies, devDependencies } = readPackage('.')
if (!Object.keys({ ...dependencies, ...devDependencies }).every((name) => existsSync(`node_modules/${name}`))) {
  execFileSync('npm', ['install', '--include=dev', '--no-audit', '--no-fund'], { stdio: 'inherit' })
}

const { DEPLOYMENT, TRIAL, fail, readSettings, withPageSettings } = await import('./settings.mjs')
const { HP_OUT, HP_NETWORK, HP_RECOVERIES } = process.env
const isTrial = !process.argv.includes('--deploy')
// Without this key, a deploy would take the program for development.
if (!readFileSync('contract.json', 'utf8').includes('"deploybuild"')) {
  fail('contract.json needs "deploybuild": ["node", "build.mjs", "--deploy"]')
}
const out = resolve(isTrial ? '.' : HP_OUT || fail('Only `hp-p2p new` and `hp-p2p deploy` can build with --deploy.'))
const { organizations } = readSettings(isTrial ? TRIAL : DEPLOYMENT)
if (!isTrial && HP_NETWORK && Object.keys(organizations).length === 0) {
  fail(`${DEPLOYMENT} lists no organization, so nobody could sign in. Add them with \`npm run deployment\`.`)
}
const adminLinks = Object.fromEntries(Object.entries(organizations).map(([name, { link }]) => [name, link]))
const pageSettings = isTrial
  ? { isTrial }
  : {
      isTrial,
      network: HP_NETWORK || undefined,
      recoveries: HP_RECOVERIES ? HP_RECOVERIES.split(',') : [],
      addresses: Object.fromEntries(
        Object.entries(organizations).map(([name, { address }]) => [name, new URL(address).origin])
      )
    }

rmSync(`${out}/bin`, { recursive: true, force: true })
mkdirSync(`${out}/bin`)
const names = new Set(COPIED)
for (const name of names) {
  const folder = `node_modules/${name}`
  if (LEFT_OUT.test(name) || !existsSync(folder)) continue
  cpSync(folder, `${out}/bin/${folder}`, { recursive: true, dereference: true, filter: (path) => !LEFT_OUT.test(path) })
  for (const needed of Object.keys(readPackage(folder).dependencies ?? {})) names.add(needed)
}

const { build } = await import('esbuild')
const { outputFiles } = await build({
  entryPoints: ['src/contract.ts'],
  outfile: 'bin/contract.mjs',
  write: false,
  bundle: true,
  external: COPIED,
  platform: 'node',
  format: 'esm',
  target: 'node26',
  // Stack traces then name the lines of src/, and a debugger shows them as they were deployed.
  sourcemap: true,
  banner: {
    js: [
      // Bundled CommonJS packages need a `require` for the modules of Node.js.
      "import { createRequire as requireAt } from 'node:module'; const require = requireAt(import.meta.url);",
      // src/built.ts reads this.
      `globalThis.BUILT ??= ${JSON.stringify({ version: NO_VERSION, adminLinks }, null, 2)};`
    ].join('\n')
  }
}).catch(() => process.exit(1))

const page = `${out}/public`
await (await import('vite')).build({ logLevel: 'warn', build: { outDir: page, emptyOutDir: true } })

const hash = createHash('sha256').update(JSON.stringify(pageSettings))
for (const { contents } of outputFiles) hash.update(contents)
const files = {}
for (const name of readdirSync(page, { recursive: true }).sort()) {
  if (!statSync(`${page}/${name}`).isFile()) continue
  const content = readFileSync(`${page}/${name}`)
  hash.update(name).update(content)
  if (name !== 'index.html') files[`/${name}`] = createHash('sha256').update(content).digest('base64')
}
const version = (isTrial ? 'trial-' : '') + hash.digest('hex').slice(0, 16)
for (const { path, text } of outputFiles)
  writeFileSync(`${out}/bin/${basename(path)}`, text.replace(NO_VERSION, version))
const html = readFileSync(`${page}/index.html`, 'utf8')
writeFileSync(`${page}/index.html`, withPageSettings(html, { version, ...pageSettings }))

// With this service worker, the page opens while its node is down.
if (!isTrial) {
  const contents = `import { runPageWorker } from 'hp-p2p/page'; runPageWorker(${JSON.stringify({ version, files }, null, 2)})`
  await build({ stdin: { contents, resolveDir: '.' }, outfile: `${page}/hp-worker.js`, bundle: true })
}
