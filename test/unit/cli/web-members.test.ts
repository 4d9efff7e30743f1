// The web template's own tests do not try the links of the program.
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.js'
import { type KeyPair, webKeyTools } from '../../../src/client/keys.js'
import { startNetwork } from '../../../src/sdk/testing.js'
import { makeTempDir } from '../../helpers/cluster.js'

async function start(links: Record<string, KeyPair>) {
  const dir = await makeTempDir()
  cpSync(join(PACKAGE_DIR, 'templates/web/src'), dir, { recursive: true })
  const listed = Object.entries(links).map(([name, { publicKey }]) => [name, { key: publicKey, expires: 2 ** 40 }])
  const outfile = join(dir, 'contract.mjs')
  buildSync({
    entryPoints: [join(dir, 'contract.ts')],
    outfile,
    bundle: true,
    define: { 'globalThis.BUILT': JSON.stringify({ version: '', adminLinks: Object.fromEntries(listed) }) },
    format: 'esm',
    platform: 'node',
    alias: { 'hp-p2p/contract': join(PACKAGE_DIR, 'dist/sdk/contract.js') },
    nodePaths: [join(PACKAGE_DIR, 'node_modules')]
  })
  return await startNetwork(outfile)
}

it("an administrator can use up neither another organization's link, nor the key of somebody who joins", async () => {
  const [North, South] = [await webKeyTools.createKeyPair(), await webKeyTools.createKeyPair()]
  const network = await start({ North, South })
  const request = (name: string, call: string, input: object) =>
    network.user(name).request(`${call} ${JSON.stringify(input)}`)
  async function joinBy(link: KeyPair, name: string) {
    const signature = await webKeyTools.sign(Buffer.from(`join ${network.user(name).key}`), link)
    await request(name, 'join', { link: link.publicKey, signature: Buffer.from(signature).toString('hex') })
    return await network.user(name).read('session')
  }
  await joinBy(North, 'nora')
  // Every peer can read the first in the program, and every node sees the second in the request to join.
  for (const link of [South.publicKey, network.user('sam').key])
    await request('nora', 'invite', { name: 'Trap', role: 'viewer', link })
  expect(await joinBy(South, 'sam')).toMatchObject({ me: { organization: 'South', role: 'admin' } })
  for (const link of [North, South]) await expect(joinBy(link, 'eve')).rejects.toThrow('has been used')
})
