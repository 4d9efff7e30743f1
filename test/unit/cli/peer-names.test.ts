import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { pino } from 'pino'
import { afterAll, expect, it, onTestFinished } from 'vitest'
import { formatPeers } from '../../../src/cli/operator/peer-table.ts'
import { createContractDir, loadConfig } from '../../../src/config/index.ts'
import { saveDefaultName } from '../../../src/config/names.ts'
import { createAdminServer, type PeerRow, type PendingChangeView } from '../../../src/operator/admin-api/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { quickDir } from '../../helpers/quick-dir.ts'
import { ABSENT_PEER, createFakeSource, STATUS, UNL } from '../operator/admin-api/fake-source.ts'

const [ONE, TWO] = ['1a'.repeat(32), '2b'.repeat(32)]
const LONGEST = 'sixteen-letters-'

it.each([null, 120, 300, 80])('peers fits into 120 columns, and into a terminal of %s', (terminal) => {
  const peer: PeerRow = {
    ...ABSENT_PEER,
    ...{ publicKey: ONE, connected: true, offersRelay: true, relayed: true, relay: TWO, transport: 'webrtc' },
    ...{ address: `/dns4/${'x'.repeat(250)}/tcp/22860/ws`, latencyMs: 12_345.6, seq: 123_456_789_012 },
    lastError: `it is \x1b[2J away ${'y'.repeat(300)}`
  }
  const shown = formatPeers([peer], { [ONE]: `${LONGEST.slice(1)}1`, [TWO]: LONGEST }, terminal)
  expect(shown.split('\n').filter(({ length }) => length > Math.min(terminal ?? 120, 120))).toEqual([])
  expect(shown).toMatch(/^ixteen-letters-1: it is .*away/m)
  expect(shown).not.toContain('\x1b')
})

it.each([80, 100])('peers keeps the address and the latency in a terminal of %s', (terminal) => {
  const peer: PeerRow = {
    ...ABSENT_PEER,
    ...{ publicKey: ONE, claimedName: LONGEST, connected: true, offersRelay: true, transport: 'ws' },
    ...{ address: '/ip4/203.0.113.100/tcp/22860/ws', latencyMs: 123, seq: 1_234_567 }
  }
  const shown = formatPeers([peer], {}, terminal)
  expect(shown.split('\n').filter(({ length }) => length > terminal)).toEqual([])
  for (const part of ['203.0.113.100:22860', ' ms', 'direct, ws', ONE.slice(0, 16)]) expect(shown).toContain(part)
})

const base = await mkdtemp(join(quickDir(), 'hp-names-'))
const dir = join(base, 'node')
await createContractDir(dir)
const claims: Record<string, string> = {}
const banned: string[] = []
const REMOVAL: PendingChangeView = {
  wish: { kind: 'remove-validator', key: ONE },
  supporters: [],
  missing: [ONE, TWO],
  needed: 2,
  own: false
}
const diagnosis = { tried: [], remedy: 'start it' }
const server = await createAdminServer({
  dir,
  log: pino({ level: 'silent' }),
  source: {
    ...createFakeSource(),
    peers: () =>
      [ONE, TWO].map((publicKey) => ({
        ...ABSENT_PEER,
        publicKey,
        diagnosis,
        claimedName: claims[publicKey] ?? 'oslo'
      })),
    ping: async (peer) => ({ publicKey: peer, roundTripsMs: [1], error: null }),
    status: () => ({
      ...STATUS,
      name: 'lima',
      quorum: { ...STATUS.quorum, missing: [ONE] },
      pendingChanges: [REMOVAL]
    }),
    unl: () => ({
      ...UNL,
      validators: UNL.validators.map((row) => ({ ...row, publicKey: ONE })),
      observers: UNL.validators.map((row) => ({ ...row, publicKey: STATUS.publicKey })),
      pending: [REMOVAL]
    }),
    approve: async () => ({ outcome: 'pending', change: REMOVAL, notes: [] }),
    banPeer: ({ peer }) => {
      banned.push(peer)
      return { publicKey: peer, untilMs: 0 }
    }
  }
})
afterAll(async () => {
  await server.stop()
  await rm(base, { recursive: true })
})

it('peers --wide prints one line for each peer with its key as the second word, as scripts expect, and the remedies apart', async () => {
  const { stdout, stderr } = await callCli(['peers', dir, '--wide'])
  const rows = stdout.trimEnd().split('\n').slice(1)
  expect(rows.map((row) => row.split(/ +/)[1])).toEqual([ONE, TWO])
  expect(stderr).toContain('-> start it')
})

it("unl ls shows the node's own name", async () => {
  expect((await callCli(['unl', 'ls', dir])).stdout).toContain(`${STATUS.publicKey} (lima)`)
})

it('a claimed name is shown beside its key, and stands for it in no command that changes anything', async () => {
  expect((await callCli(['peers', dir])).stdout).toMatch(/^oslo \((1a){8}…\) +validator/m)
  expect((await callCli(['unl', 'ls', dir])).stdout).toContain(`${ONE} (calls itself oslo)`)
  for (const verb of ['add', 'remove']) expect(await callCli(['unl', verb, dir, 'oslo'])).toMatchObject({ code: 2 })
  expect(await callCli(['peers', 'name', dir, 'oslo', 'oslo'])).toMatchObject({ code: 1 })
})

it('ping takes a name that only one peer claims', async () => {
  const ping = (name: string) => callCli(['ping', dir, name, '--count', '1', '--json'])
  expect((await ping('oslo')).stderr).toContain('several peers call themselves oslo')
  claims[TWO] = 'bern'
  onTestFinished(() => void delete claims[TWO])
  expect(JSON.parse((await ping('bern')).stdout).publicKey).toBe(TWO)
  expect(await callCli(['unl', 'add', dir, 'bern'])).toMatchObject({ code: 2 })
})

it("peers shows when a node was last seen, but neither its relay's address nor its claim to another's name", () => {
  const address = '/ip4/203.0.113.1/tcp/22860/ws/p2p/relay/p2p-circuit'
  const peer = {
    ...ABSENT_PEER,
    publicKey: ONE,
    claimedName: 'Paris',
    address,
    diagnosis,
    lastSeenMs: Date.now() - 3 * 3_600_000
  }
  const shown = formatPeers([peer], { [TWO]: 'paris' }, null)
  expect(shown).toMatch(/last seen 3(\.0)? h/)
  expect(shown).not.toMatch(/paris|203\.0/i)
})

it.each([
  [undefined, 'paris.example.org', 'paris'],
  [undefined, 'Adas-MacBook-Pro-2.local', 'Adas-Mac..-Pro-2'],
  [undefined, 'hp-validator-prod-1', 'hp-valid..prod-1'],
  [undefined, 'f3a9c1d2e4b5', undefined],
  ['', 'paris', undefined],
  ['rome', 'paris', 'rome']
])('with --name %j on %s, a new node is named %s', async (given, host, name) => {
  const made = join(await mkdtemp(join(base, 'new-')), 'node')
  expect(await callCli(['new', made, ...(given === undefined ? [] : ['--name', given])])).toMatchObject({ code: 0 })
  await saveDefaultName(made, host)
  expect((await loadConfig(made, { checkFiles: false })).network.name).toBe(name)
  // Release 0.9 refuses the key.
  expect(JSON.parse(await readFile(join(made, 'cfg/hp.cfg'), 'utf8')).name).toBe(given)
})

it('a name is shown and accepted immediately, and can be removed', async () => {
  expect((await callCli(['peers', 'name', dir, '1a1a1a', 'paris'])).stdout).toBe(`${ONE} is named paris\n`)
  await loadConfig(dir, { checkFiles: false })
  expect((await callCli(['peers', dir])).stdout).toMatch(/^paris +validator/m)
  expect(JSON.parse((await callCli(['peers', dir, '--json'])).stdout)[0]).toMatchObject({
    publicKey: ONE,
    name: 'paris'
  })
  expect((await callCli(['status', dir])).stdout).toContain(`not yet from paris (${ONE.slice(0, 16)}…)`)
  await callCli(['peers', 'ban', dir, 'paris'])
  expect(banned).toEqual([ONE])
  expect((await callCli(['peers', 'name', dir, TWO, 'paris'])).stderr).toContain('two keys are named "paris"')
  await callCli(['peers', 'name', dir, 'paris'])
  expect((await callCli(['peers', dir])).stdout).not.toContain('paris')
})

it('a name stands for its key in `unl`, and shows whose approval is missing', async () => {
  await callCli(['peers', 'name', dir, ONE, 'rome'])
  const missing = `not yet from ${ONE} (rome), ${TWO} (calls itself oslo)`
  const { stdout } = await callCli(['unl', 'remove', dir, 'rome'])
  expect(stdout).toBe(`remove validator ${ONE}: pending, 0 of 2 needed approvals; ${missing}\n`)
  expect((await callCli(['status', dir])).stdout).toMatch(/not yet from rome \((1a){8}…\), oslo \((2b){8}…\)/)
  expect((await callCli(['unl', 'ls', dir])).stdout).toContain(`${ONE} (rome)  validator`)
  expect(await callCli(['unl', 'remove', dir, 'roma'])).toMatchObject({ code: 2 })
})

it.each([
  [ONE, 'facade', 'start of a key'],
  [ONE, 'a\x1b[2J', 'letters, digits'],
  [ONE, 'Zürich', 'in ASCII'],
  [ONE, `${LONGEST}x`, 'up to 15 more'],
  ['3c3c3c', 'rome', 'no known peer']
])('%s cannot be named %j', async (peer, name, words) => {
  expect(await callCli(['peers', 'name', dir, peer, name])).toMatchObject({
    code: 1,
    stderr: expect.stringContaining(words)
  })
})
