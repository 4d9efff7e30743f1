import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { pino } from 'pino'
import { afterAll, expect, it } from 'vitest'
import { formatPeers } from '../../../src/cli/operator/peer-table.js'
import { createContractDir, loadConfig } from '../../../src/engine/config/index.js'
import { createAdminServer, type PeerRow, type PendingChangeView } from '../../../src/operator/admin-api/index.js'
import { callCli } from '../../helpers/call-cli.js'
import { quickDir } from '../../helpers/quick-dir.js'
import { ABSENT_PEER, createFakeSource, STATUS, UNL } from '../operator/admin-api/fake-source.js'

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

const base = await mkdtemp(join(quickDir(), 'hp-names-'))
const dir = join(base, 'node')
await createContractDir(dir)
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
    peers: () => [ONE, TWO].map((publicKey) => ({ ...ABSENT_PEER, publicKey, diagnosis })),
    status: () => ({ ...STATUS, quorum: { ...STATUS.quorum, missing: [ONE] }, pendingChanges: [REMOVAL] }),
    unl: () => ({ ...UNL, validators: UNL.validators.map((row) => ({ ...row, publicKey: ONE })), pending: [REMOVAL] }),
    wish: async () => ({ outcome: 'pending', change: REMOVAL, notes: [] }),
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

it('peers --wide prints one line for each peer, as scripts expect, and the remedies apart', async () => {
  const { stdout, stderr } = await callCli(['peers', dir, '--wide'])
  expect(stdout.trimEnd().split('\n').slice(1)).toEqual([expect.stringContaining(ONE), expect.stringContaining(TWO)])
  expect(stderr).toContain('-> start it')
})

it('a name is shown and accepted immediately, and can be removed', async () => {
  expect((await callCli(['peers', 'name', dir, '1a1a1a', 'paris'])).stdout).toBe(`${ONE} is named paris\n`)
  await loadConfig(dir, { checkFiles: false })
  expect((await callCli(['peers', dir])).stdout).toMatch(/^paris +validator/m)
  expect(JSON.parse((await callCli(['peers', dir, '--json'])).stdout)[0]).toMatchObject({
    publicKey: ONE,
    name: 'paris'
  })
  expect((await callCli(['status', dir])).stdout).toContain(`missing: ${ONE} (paris)`)
  await callCli(['peers', 'ban', dir, 'paris'])
  expect(banned).toEqual([ONE])
  expect((await callCli(['peers', 'name', dir, TWO, 'paris'])).stderr).toContain('two keys are named "paris"')
  await callCli(['peers', 'name', dir, 'paris'])
  expect((await callCli(['peers', dir])).stdout).not.toContain('paris')
})

it('a name stands for its key in `unl`, and shows whose approval is missing', async () => {
  await callCli(['peers', 'name', dir, ONE, 'rome'])
  const missing = `not yet from ${ONE} (rome), ${TWO}`
  const { stdout } = await callCli(['unl', 'remove', dir, 'rome'])
  expect(stdout).toBe(`remove validator ${ONE}: pending, 0 of 2 needed approvals; ${missing}\n`)
  expect((await callCli(['status', dir])).stdout).toContain(missing)
  expect((await callCli(['unl', 'ls', dir])).stdout).toContain(`${ONE} (rome)  validator`)
  expect(await callCli(['unl', 'remove', dir, 'roma'])).toMatchObject({ code: 2 })
})

it.each([
  [ONE, 'facade', 'start of a key'],
  [ONE, 'a\x1b[2J', 'letters, digits'],
  [ONE, `${LONGEST}x`, 'up to 15 more'],
  ['3c3c3c', 'rome', 'no known peer']
])('%s cannot be named %j', async (peer, name, words) => {
  expect(await callCli(['peers', 'name', dir, peer, name])).toMatchObject({
    code: 1,
    stderr: expect.stringContaining(words)
  })
})
