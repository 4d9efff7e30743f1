// The web template's own tests do not try the links of the program.
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { type KeyPair, webKeyTools } from '../../../src/client/keys.ts'
import { startNetwork } from '../../../src/sdk/testing.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

async function start(links: Record<string, KeyPair>, state = {}) {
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
  return await startNetwork(outfile, { state })
}

const POST = 'post {"title":"A","body":"B"}'
const PROGRAM = 3
const keyOf = (member: number): string => member.toString(16).padStart(8, '0').padEnd(64, 'a')

async function startWithFirms(size: number) {
  const state: Record<string, unknown> = { [`key/${keyOf(0)}`]: 'North/0' }
  for (let at = 0; at < 2 * size; at++) {
    const organization = at < size ? 'North' : 'South'
    const id = `${organization}/${at}`
    state[`member/${id}`] = { id, organization, name: 'A', role: 'admin', key: keyOf(at), isProgram: at === PROGRAM }
  }
  return await start({ North: await webKeyTools.createKeyPair(), South: await webKeyTools.createKeyPair() }, state)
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

it('a change of an account is sent to its own member alone', async () => {
  const network = await startWithFirms(2)
  const admin = network.user(keyOf(0))
  await admin.request('changeMember {"id":"North/1","name":"A","role":"viewer"}')
  await admin.request('removeMember "North/1"')
  const sent = network.events.filter(({ topic }) => topic === 'account')
  expect(sent.map(({ users }) => users)).toEqual([[keyOf(1)], [keyOf(1)]])
  await admin.request(POST)
  expect(network.events.at(-1)?.users).toEqual([0, 2, 3].map(keyOf))
})

it('two firms of 5,000 members get a row, and a ledger with many rows refuses none', async () => {
  const network = await startWithFirms(5000)
  const post = () => network.user(keyOf(0)).request(POST)
  await post()
  const readers = network.events.splice(0).flatMap(({ users }) => users)
  expect([readers.length, new Set(readers).size]).toEqual([10_000, 10_000])
  await Promise.all(Array.from({ length: 8 }, post))
  const topicsOf = (member: number) =>
    network.events.filter(({ users }) => users?.includes(keyOf(member))).map(({ topic }) => topic)
  expect(topicsOf(PROGRAM)).toEqual(Array(8).fill('notices/posted'))
  expect(topicsOf(0)).toEqual([...Array(4).fill('notices/posted'), 'notices:reread'])
})
