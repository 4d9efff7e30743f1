import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import {
  AdminError,
  type AdminServer,
  type AdminSource,
  type ApprovalRequest,
  type ApprovalResult,
  createAdminServer,
  type PendingChangeView
} from '../../../src/operator/admin-api/index.ts'
import { TRUE } from '../../helpers/needs.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { callCli, finishCli, runCli, startCli } from '../../unit/cli/run-cli.ts'
import {
  ABSENT_PEER,
  CONFIG,
  createFakeSource,
  HASH,
  KEY,
  STATUS,
  UNL
} from '../../unit/operator/admin-api/fake-source.ts'

vi.setConfig({ testTimeout: 60_000 })

const OTHER = 'ef'.repeat(32)

let base: string
const servers: AdminServer[] = []

beforeEach(async () => {
  base = await mkdtemp(join(tmpdir(), 'hp-cli-'))
})

afterEach(async () => {
  for (const server of servers.splice(0)) await server.stop()
  await rm(base, { recursive: true, force: true })
})

async function startNode(name: string, source: Partial<AdminSource> = {}): Promise<string> {
  const dir = join(base, name)
  await callCli(['new', dir])
  servers.push(await createAdminServer({ dir, source: createFakeSource(source), log: pino({ level: 'silent' }) }))
  return dir
}

const CHANGE: PendingChangeView = {
  wish: { kind: 'set', name: 'roundtimeMs', value: 500 },
  supporters: [KEY],
  missing: [HASH, OTHER],
  needed: 3,
  own: true
}

function answering(result: Partial<ApprovalResult>): { asked: ApprovalRequest[]; approve: AdminSource['approve'] } {
  const asked: ApprovalRequest[] = []
  const approve: AdminSource['approve'] = async (request) => {
    asked.push(request)
    return { outcome: 'pending', change: CHANGE, notes: [], ...result }
  }
  return { asked, approve }
}

const SET = ['config', 'set']

describe('an approval by the command line', () => {
  it('is told with who approves it and who does not yet', async () => {
    const { asked, approve } = answering({})
    const dir = await startNode('a', { approve })
    const { code, out, err } = await callCli([...SET, dir, 'roundtime', '500'])
    expect([code, err]).toEqual([0, ''])
    expect(out).toBe(`roundtime 500: pending, 1 of 3 needed approvals; not yet from ${HASH}, ${OTHER}\n`)
    await runCli(['unl', 'remove', dir, OTHER.toUpperCase(), '--force'])
    expect(asked).toEqual([
      { wish: { kind: 'set', name: 'roundtimeMs', value: 500 }, force: false },
      { wish: { kind: 'remove-validator', key: OTHER }, force: true }
    ])
  })

  it.each([
    ['in-force', /in force already, nothing to change/],
    ['taken-back', /in force, and this node has withdrawn its approval of a change/]
  ] as const)('%s', async (outcome, words) => {
    const dir = await startNode('a', answering({ outcome, change: null }))
    const { code, out } = await callCli([...SET, dir, 'roundtime', '500'])
    expect(code).toBe(0)
    expect(out).toMatch(words)
  })

  it('goes to every directory, and what one refuses is told', async () => {
    const first = await startNode('a', answering({}))
    const observer = await startNode('b', answering({ outcome: 'not-counted', change: null }))
    const dirs = [first, observer]
    const good = await callCli([...SET, ...dirs, 'roundtime', '500'])
    expect([good.code, good.err]).toEqual([0, ''])
    expect(good.out.split('\n')).toEqual([
      `${first}: roundtime 500: pending, 1 of 3 needed approvals`,
      expect.stringContaining(`${observer}: roundtime 500: this node is an observer: only the approvals of validators`),
      ''
    ])
    const refuse = async () => {
      throw new AdminError('refused', 'the network would halt')
    }
    const third = await startNode('c', { approve: refuse })
    const bad = await callCli([...SET, ...dirs, third, 'roundtime', '500', '--json'])
    expect(bad.code).toBe(1)
    expect(bad.err).toBe('hp-p2p: the network would halt (--force does it anyway)\n')
    const { inForce, nodes } = JSON.parse(bad.out) as { inForce: boolean; nodes: { outcome: string }[] }
    expect([inForce, nodes.map(({ outcome }) => outcome)]).toEqual([false, ['pending', 'not-counted', 'failed']])
  })

  it('of an observer alone fails with the reason', async () => {
    const dir = await startNode('a', answering({ outcome: 'not-counted', change: null }))
    const { code, out, err } = await callCli(['unl', 'add', dir, OTHER])
    expect([code, out]).toEqual([1, ''])
    expect(err).toMatch(/^hp-p2p: this node is an observer: only the approvals of validators count[^\n]+\n$/)
  })

  it('names several new validators in one request, with or without the directory', async () => {
    const asked: string[][] = []
    const dir = await startNode('a', {
      addValidators: async ({ keys }) => {
        asked.push(keys)
        return keys.map(() => ({ outcome: 'pending', change: null, notes: [] }))
      }
    })
    const keys = [OTHER, '12'.repeat(32)]
    const { code, out } = await callCli(['unl', 'add', dir, ...keys, '--json'])
    expect([code, JSON.parse(out)]).toMatchObject([0, { inForce: false, validators: keys.map((key) => ({ key })) }])
    expect((await finishCli(startCli(['unl', 'add', ...keys], { HP_P2P_DIR: dir }))).code).toBe(0)
    expect((await callCli(['unl', 'add', dir, OTHER, 'mistyped', HASH])).code).toBe(2)
    expect(await callCli(['unl', 'add', dir, OTHER, OTHER])).toMatchObject({
      code: 2,
      err: expect.stringMatching(/given twice.*cloned/s)
    })
    expect(asked).toEqual([keys, keys])
  })

  it('tells what force has overridden', async () => {
    const dir = await startNode('a', answering({ notes: ['the network would halt'] }))
    const { code, err } = await callCli([...SET, dir, 'roundtime', '500', '--force'])
    expect([code, err]).toEqual([0, 'forced, although the network would halt\n'])
  })

  it('does not call a change forced that only has a note', async () => {
    const dir = await startNode('a', answering({ notes: ['the removal shuts out the admitted node'] }))
    const { code, err } = await callCli(['unl', 'remove', dir, OTHER])
    expect([code, err]).toEqual([
      0,
      expect.stringMatching(/^note: the removal shuts out the admitted node\nBefore .* integrations/)
    ])
  })

  it('waits until it is in force, or tells who has not approved it', async () => {
    let asked = 0
    const config = () => {
      asked += 1
      const agreed = asked < 4 ? CONFIG.agreed : { ...CONFIG.agreed, roundtimeMs: 500 }
      return { ...CONFIG, agreed, pending: [CHANGE], quorum: { needed: 3, present: 3, validators: 3 } }
    }
    const dir = await startNode('a', { ...answering({}), config })
    const done = await runCli([...SET, dir, 'roundtime', '500', '--wait', '--json'])
    expect([done.code, (JSON.parse(done.out) as { inForce: boolean }).inForce]).toEqual([0, true])
    expect(asked).toBe(4)
    asked = Number.NEGATIVE_INFINITY
    const late = await runCli([...SET, dir, 'roundtime', '500', '--wait', '0.3'])
    expect(late.code).toBe(1)
    expect(late.err).toBe(
      `hp-p2p: roundtime 500: not in force after 0.3 s, 1 of 3 needed approvals; not yet from ${HASH}, ${OTHER}\n`
    )
  })

  it.each([
    ['unl', /`hp-p2p unl add`/],
    ['contractid', /another network/],
    ['unsignedinputs', /is fixed when a network begins/],
    ['pubport', /of this node alone: set it in cfg\/hp\.cfg/]
  ])('for %s has another way', async (name, words) => {
    const dir = await startNode('a')
    const { code, err } = await callCli([...SET, dir, name, '5'])
    expect(code).toBe(1)
    expect(err).toMatch(words)
  })

  it('needs a running node', async () => {
    const dir = join(base, 'a')
    await callCli(['new', dir])
    const { code, err } = await callCli(['unl', 'add', dir, OTHER])
    expect(code).toBe(3)
    expect(err).toMatch(/no node runs on/)
  })
})

describe('what is in force and pending', () => {
  it('unl ls', async () => {
    const row = { publicKey: OTHER, role: 'observer', self: false, connected: true, synced: false, seq: 3 } as const
    const approval = { kind: 'add-validator', key: OTHER } as const
    const unl = { ...UNL, observers: [{ ...row, change: 'add' as const }], pending: [{ ...CHANGE, wish: approval }] }
    const dir = await startNode('a', { unl: () => unl })
    const { code, out } = await runCli(['unl', 'ls', dir])
    expect(code).toBe(0)
    expect(out).toMatch(new RegExp(`^${KEY} +validator +this node +yes +30 +-$`, 'm'))
    expect(out).toMatch(new RegExp(`^${OTHER} +observer +yes +no +3 +add$`, 'm'))
    expect(out).toContain('1 validator, 1 in touch, 1 needed to close a ledger (threshold 67 %)')
    expect(out).toContain(`pending: add validator ${OTHER}: 1 of 3 needed approvals; not yet from ${HASH}, ${OTHER}\n`)
    expect(JSON.parse((await callCli(['unl', 'ls', dir, '--json'])).out)).toEqual(unl)
  })

  it('config ls, without the secret key', async () => {
    const dir = await startNode('a', { config: () => ({ ...CONFIG, pending: [CHANGE] }) })
    const { code, out } = await runCli(['config', 'ls', dir])
    expect(code).toBe(0)
    expect(out).toMatch(/^roundtime +1000 +500 \(1 of 3\)/m)
    expect(out).toMatch(/^threshold +67 +-/m)
    expect(out).toMatch(/^of this node +in hp\.cfg +default$/m)
    expect(out).toMatch(/^pubport +\S+ +8080$/m)
    expect(out).toMatch(/^pubport .*^rarely changed .*^relaycount .*^for compatibility .*^keytype /ms)
    const json = await callCli(['config', 'ls', dir, '--json'])
    const shown = JSON.parse(json.out) as { agreed: Record<string, unknown>; local: Record<string, unknown> }
    expect(shown.agreed).toMatchObject({ roundtime: 1000, threshold: 67, unl: [KEY] })
    expect(shown.local).toMatchObject({ history: 'full' })
    const { seckey } = JSON.parse(await readFile(join(dir, 'cfg', 'hp.cfg'), 'utf8')) as { seckey: string }
    for (const text of [out, json.out]) expect(text).not.toContain(seckey)
  })

  it('status', async () => {
    const dir = await startNode('a', { status: () => ({ ...STATUS, pendingChanges: [CHANGE] }) })
    expect((await callCli(['status', dir])).out).toMatch(/^changes +roundtime 500: 1 of 3 needed approvals; not yet/m)
  })
})

describe('peers and ping', () => {
  it('an export names the digest of its file as such', async () => {
    const dir = await startNode('exports')
    const { out } = await callCli(['ledger', 'export', dir, join(dir, 'file')])
    expect(out).toMatch(/^digest of the file +[0-9a-f]{64}$/m)
    expect(out).not.toContain('hash')
  })

  it('connect, ban and unban reach the node; a directory may have the name of a command', async () => {
    const asked: unknown[] = []
    const dir = await startNode('ban', {
      connectPeer: async (address) => {
        asked.push(address)
        return { publicKey: KEY }
      },
      banPeer: (request) => {
        asked.push(request)
        return { publicKey: KEY, untilMs: 0 }
      },
      unbanPeer: () => ({ publicKey: KEY, wasBanned: false })
    })
    expect((await callCli(['peers', 'connect', dir, '/ip4/1.2.3.4/tcp/1'])).out).toBe(`connected to ${KEY}\n`)
    expect((await callCli(['peers', 'connect', dir, 'example.org:22860'])).code).toBe(0)
    const banned = await callCli(['peers', 'ban', dir, 'cdcdcd', '--seconds', '60', '--reason', 'loud', '--json'])
    expect(JSON.parse(banned.out)).toEqual({ publicKey: KEY, untilMs: 0 })
    expect((await callCli(['peers', 'unban', dir, 'cdcdcd'])).out).toBe(`${KEY} was not banned\n`)
    const dialled = ['/ip4/1.2.3.4/tcp/1', '/dns4/example.org/tcp/22860/ws']
    expect(asked).toEqual([...dialled, { peer: 'cdcdcd', reason: 'loud', seconds: 60 }])
    expect((await callCli(['peers', dir])).out).toBe('no peers are known\n')
  })

  it('shows how a peer is reached and why one is not', async () => {
    const relayed = {
      ...ABSENT_PEER,
      connected: true,
      relayed: true,
      relay: OTHER,
      transport: 'ws',
      clockOffsetMs: 12,
      offersRelay: true,
      unreached: [HASH]
    }
    const banned = { ...ABSENT_PEER, bannedUntilMs: 0, banReason: 'loud' }
    const dir = await startNode('a', { peers: () => [relayed, banned, { ...ABSENT_PEER, lastError: 'it is away' }] })
    const { out } = await callCli(['peers', dir, '--wide'])
    const [, first, second, third] = out.split('\n')
    expect(first).toMatch(
      /validator, relay +through efefefefefefefef…, ws .* \+12 ms .*does not reach abababababababab…$/
    )
    expect(second).toMatch(/ banned .*until 1970-01-01 00:00:00.000 UTC: loud$/)
    expect(third).toMatch(/ none .*it is away$/)
    expect((await callCli(['peers', dir, '--wide'])).out).toContain(KEY)
  })

  it('looks again and again, a line of JSON each, until it is stopped', async () => {
    const dir = await startNode('a')
    const child = startCli(['peers', dir, '--watch', '0.1', '--json'])
    let lines = 0
    child.stdout?.on('data', (chunk: Buffer) => {
      lines += chunk.toString().split('\n').length - 1
      if (lines >= 3) child.kill('SIGINT')
    })
    const { code, out } = await finishCli(child)
    expect(code).toBe(0)
    for (const line of out.trimEnd().split('\n')) expect(JSON.parse(line)).toMatchObject({ peers: [] })
  })

  it('ping fails when an answer is missing', async () => {
    let sent = 0
    const ping = async () => {
      sent += 1
      return sent === 1
        ? { publicKey: KEY, roundTripsMs: [2], error: null }
        : { publicKey: KEY, roundTripsMs: [null], error: 'it is away' }
    }
    const dir = await startNode('a', { ping })
    const { code, out, err } = await callCli(['ping', dir, 'cdcdcd', '--count', '2'])
    expect(code).toBe(1)
    expect(out).toBe(
      'cdcdcdcdcdcdcdcd… 2.0 ms\ncdcdcdcdcdcdcdcd… it is away\n1 of 2 answered: 2.0 ms least, 2.0 ms mean, 2.0 ms most\n'
    )
    expect(err).toBe('hp-p2p: 1 of 2 pings had no answer: it is away\n')
  })
})

describe('doctor', () => {
  it('tells what a running node finds and ends with 1 when there is a problem', async () => {
    const checks = [
      { name: 'node', state: 'ok' as const, found: 'it runs', advice: null },
      { name: 'disk space', state: 'problem' as const, found: 'none', advice: 'make room' }
    ]
    const dir = await startNode('a', { doctor: async () => ({ running: true, checks }) })
    const { code, out, err } = await callCli(['doctor', dir])
    expect([code, err]).toEqual([1, 'hp-p2p: 1 problem: disk space\n'])
    expect(out).toBe('ok       node        it runs\nproblem  disk space  none\n                     -> make room\n')
  })

  it('looks at a stopped node itself and changes nothing', async () => {
    const dir = join(base, 'a')
    const ports = ['--peerport', String(await findFreePort()), '--pubport', String(await findFreePort())]
    await callCli(['new', dir, '--binary', TRUE, ...ports])
    const before = await readFile(join(dir, 'cfg', 'hp.cfg'), 'utf8')
    const { code, out, err } = await runCli(['doctor', dir, '--json'])
    expect([code, err]).toEqual([0, ''])
    const { running, checks } = JSON.parse(out) as { running: boolean; checks: { name: string; state: string }[] }
    expect(running).toBe(false)
    const stateOf = (name: string) => checks.find((check) => check.name === name)?.state
    expect([stateOf('node'), stateOf('hp.cfg'), stateOf('ports'), stateOf('ledgers')]).toEqual([
      'note',
      'ok',
      'ok',
      'note'
    ])
    expect([stateOf('secret key'), stateOf('Node.js')]).toEqual(['ok', 'ok'])
    for (const name of ['disk space', 'disk speed', 'open files', 'sandbox']) expect(stateOf(name)).toBeDefined()
    expect(await readFile(join(dir, 'cfg', 'hp.cfg'), 'utf8')).toBe(before)
  })

  it('names each mistake in hp.cfg as a problem', async () => {
    const dir = join(base, 'a')
    await callCli(['new', dir])
    const path = join(dir, 'cfg', 'hp.cfg')
    const value = JSON.parse(await readFile(path, 'utf8')) as Record<string, unknown>
    await writeFile(path, JSON.stringify({ ...value, roundtime: -1, rountime: 5 }))
    const { code, out } = await callCli(['doctor', dir])
    expect(code).toBe(1)
    expect(out).toMatch(/^problem +hp\.cfg +unknown key "rountime": did you mean "roundtime"\? \[config-invalid\]$/m)
    expect(out).toMatch(/^problem +hp\.cfg +roundtime must be a number/m)
  })
})

it('speaks of a missing quorum only while the change still waits, and advises no recovery', async () => {
  const agreed = { ...CONFIG.agreed }
  const quorum = { needed: 2, present: 1, validators: 2, missing: [OTHER] }
  const dir = await startNode('a', {
    approve: answering({}).approve,
    config: () => ({ ...CONFIG, agreed, quorum, reachesQuorum: false })
  })
  const { err } = await callCli([...SET, dir, 'roundtime', '500'])
  expect(err).toContain('no quorum')
  expect(err).not.toContain('recover')
  agreed.roundtimeMs = 500
  expect(await callCli([...SET, dir, 'roundtime', '500'])).toMatchObject({
    code: 0,
    err: expect.not.stringContaining('no quorum')
  })
})
