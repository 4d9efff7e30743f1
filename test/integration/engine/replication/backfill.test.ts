import fs from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { encodeLedgerRecord, encodeOutputList } from '../../../../src/base/codec/index.ts'
import * as pb from '../../../../src/base/codec/pb/sync.ts'
import type { Certificate, Ledger } from '../../../../src/base/model/index.ts'
import { reserveOf } from '../../../../src/base/system/disk-reserve.ts'
import { holdingsOf, serveHoldings } from '../../../../src/engine/peers/holdings.ts'
import type { ProposalPool } from '../../../../src/engine/replication/driver/proposal-pool.ts'
import * as runs from '../../../../src/engine/replication/fetch/history-runs.ts'
import { serve } from '../../../../src/engine/replication/fetch/services.ts'
import { Backfill } from '../../../../src/engine/replication/history/backfill.ts'
import { skipLostLedgers } from '../../../../src/engine/replication/history/skip.ts'
import { serveStart } from '../../../../src/governance/join/join-services.ts'
import { type Network, RequestError } from '../../../../src/network/index.ts'
import { examineOutputs } from '../../../../src/operator/diagnosis/history.ts'
import {
  type KeptLedgers,
  type LedgerStore,
  LedgerStoreError,
  verifyKept
} from '../../../../src/storage/ledger/index.ts'
import { RUN } from '../../../../src/storage/ledger/runs.ts'
import { outputsOf, textsOf } from '../../../unit/engine/replication/execution-rig.ts'
import {
  certify,
  GENESIS,
  input,
  log,
  makeConfig,
  makeLedger,
  SIGNERS,
  USERS
} from '../../../unit/storage/ledger/chain.ts'
import { appendAll, makeChangingChain } from '../../../unit/storage/ledger/changing-chain.ts'
import { recentStore } from '../../storage/ledger/recent-store.ts'
import { sparseChain } from '../../storage/ledger/sparse-store.ts'

// The exports of a built module cannot be spied on.
vi.mock('../../../../src/engine/replication/fetch/history-runs.ts', async (original) => ({
  ...(await original<object>())
}))

type Services = Record<string, (request: Uint8Array, signal: AbortSignal) => Promise<Uint8Array>>

const BUSY = Array.from({ length: 40 }, (_, index) => 2 * index + 1)
const open = sparseChain(160, BUSY)

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  return () => void vi.useRealTimers()
})

const diskCalls = new Set<Promise<unknown>>()

/** Keeps the unfinished calls of a store, and of its index, in `diskCalls`. */
function tracked<T extends object>(store: T): T {
  return new Proxy(store, {
    get(target, name) {
      const member: unknown = Reflect.get(target, name)
      if (name === 'activity' || name === 'older') return tracked(member as object)
      if (typeof member !== 'function') return member
      return (...args: unknown[]) => {
        const result: unknown = member.apply(target, args)
        // That method waits for a timer, not for the disk.
        if (name === 'nextAppend' || !(result instanceof Promise)) return result
        diskCalls.add(result)
        return result.finally(() => diskCalls.delete(result))
      }
    }
  })
}

/** Virtual time stands still while a store works, or a slow disk would make requests time out. */
async function until(isDone: () => boolean): Promise<void> {
  while (!isDone()) {
    await setImmediate()
    if (diskCalls.size > 0) await Promise.allSettled(diskCalls)
    else vi.advanceTimersByTime(20)
  }
}

function pass(ms: number): Promise<void> {
  const endMs = performance.now() + ms
  return until(() => performance.now() > endMs)
}

/** The real backfill and services of a node, on a network of function calls. */
async function startNode(store: LedgerStore, peers: Record<string, Services> = {}) {
  const ledgers = tracked(store)
  const services: Services = {}
  const asked: string[] = []
  const reported: string[] = []
  const network = {
    connected: () => Object.keys(peers),
    report: (peer: string) => reported.push(peer),
    handle: (name: string, _version: number, _limits: unknown, handler: Services[string]) => {
      services[name] = handler
    },
    request: async (peer: string, name: string, body: Uint8Array, { signal }: { signal: AbortSignal }) => {
      if (name === 'outputs') asked.push(peer)
      return await (peers[peer]?.[name]?.(body, signal) ?? Promise.reject(new RequestError('unsupported', name)))
    }
  } as unknown as Network
  const backlog = { next: ledgers.tip().seq, isBehind: false, yieldToReturn: async () => {} }
  const backfill = new Backfill({
    ...{ ledgers, network, log, peers: { validators: () => Object.keys(peers) } },
    ...{
      backlog,
      users: { isBusy: false },
      fastForward: { isFetching: false, waiting: 0 }
    }
  })
  await serve(network, {} as ProposalPool, ledgers)
  await serveHoldings(network, ledgers, backfill.holes)
  const awaitedAtStart = backfill.awaited
  void backfill.start()
  onTestFinished(() => backfill.stop())
  await until(() => backfill.holes.unchecked === 0)
  const untilMissing = (count: number) => until(() => (backfill.status.missing?.count ?? 0) === count)
  return { network, backfill, backlog, services, peers, asked, reported, awaitedAtStart, untilMissing }
}

const startPeer = async (held: number[]) => (await startNode((await open(held)).ledgers)).services
const withoutHoldings = ({ holdings: _, ...services }: Services): Services => services

async function expectWhole(ledgers: KeptLedgers, busy = BUSY): Promise<void> {
  for (const seq of busy) expect(textsOf(await ledgers.getOutputs(seq))).toEqual([`${seq}`])
}

it('fetches outputs of any age from a peer that does not say what it holds, and awaits them from its first moment', async () => {
  const busy = [1, 7, 1023, 1024, 1099]
  const openLong = sparseChain(1100, busy)
  const old = withoutHoldings((await startNode((await openLong()).ledgers)).services)
  const { ledgers } = await openLong([])
  const node = await startNode(ledgers, { old })
  expect(node.awaitedAtStart).toBeGreaterThan(0)
  await node.untilMissing(0)
  await expectWhole(ledgers, busy)
  expect(node.backfill.awaited).toBe(0)
})

it('asks a peer only for what it has, reports the rest, and gets that after a restart', async () => {
  const rig = await open([])
  const node = await startNode(rig.ledgers, { partial: await startPeer(BUSY.slice(10)) })
  expect(node.awaitedAtStart).toBeGreaterThan(0)
  await node.untilMissing(10)
  await until(() => node.backfill.status.isStalled)
  expect(node.asked).toHaveLength(30)
  expect(examineOutputs(node.backfill.status)[0]?.found).toContain(
    '10 ledgers between 1 and 19 are missing here, and no'
  )
  await node.backfill.stop()
  await rig.restart()
  const again = await startNode(rig.ledgers)
  expect(again.backfill.status.missing).toEqual({ first: 1, last: 19, count: 10 })
  again.peers.late = await startPeer(BUSY)
  await again.untilMissing(0)
  await expectWhole(rig.ledgers)
})

it('awaits the outputs that a new store lacks like older ledgers, also after a restart', async () => {
  const rig = await open([], { isNew: true })
  await rig.restart()
  const first = await startNode(rig.ledgers)
  await until(() => rig.ledgers.older.lacksOutputs)
  await first.backfill.stop()
  await rig.restart()
  const node = await startNode(rig.ledgers)
  // Backups are marked by the first, and the removal of a validator is judged by the second.
  const marks = () => [rig.ledgers.older.incompleteBefore, holdingsOf(rig.ledgers, node.backfill.holes).awaitedFrom]
  expect(marks()).toEqual([1, 1])
  // Nobody may have them. An older backup still may, but removals are only warned of.
  vi.advanceTimersByTime(600_000)
  expect(marks()).toEqual([1, 0])
  node.peers.late = await startPeer(BUSY)
  await until(() => !rig.ledgers.older.lacksOutputs)
  await expectWhole(rig.ledgers)
  expect(marks()).toEqual([undefined, 0])
})

it('keeps that mark through a restart with only a few ledgers', async () => {
  const rig = await sparseChain(10, [1])([])
  await rig.ledgers.older.noteSetting('full')
  await rig.ledgers.older.noteOutputs(true)
  const { backfill } = await startNode(rig.ledgers)
  await until(() => backfill.status.isStalled)
  expect(rig.ledgers.older.incompleteBefore).toBe(1)
})

it('marks no backup for the holes of a store that is not new, or has caught up', async () => {
  const upgraded = await open([])
  await upgraded.ledgers.older.noteSetting('full')
  await startNode(upgraded.ledgers)
  const { ledgers } = await open(BUSY, { isNew: true })
  const { backfill } = await startNode(ledgers)
  await until(() => !ledgers.older.isNew)
  backfill.holes.noteDamaged(1)
  await until(() => backfill.status.isStalled)
  expect([upgraded.ledgers.older.incompleteBefore, ledgers.older.incompleteBefore]).toEqual([undefined, undefined])
})

it('stores nothing of a liar, and is not held up by a silent peer', async () => {
  const { ledgers } = await open([])
  const backwards = { ledgers: [{ first: 9, last: 1 }], holes: [], checkedUntil: 0, isPruning: false }
  const node = await startNode(ledgers, {
    liar: {
      outputs: async () => encodeOutputList(outputsOf('lie')),
      holdings: async () => pb.Holdings.encode(backwards)
    },
    silent: { outputs: (_, signal) => new Promise((_, reject) => signal.addEventListener('abort', reject)) },
    honest: await startPeer(BUSY)
  })
  await node.untilMissing(0)
  await expectWhole(ledgers)
  expect(new Set(node.reported)).toEqual(new Set(['liar']))
})

it('does not fill the disk, says why, and goes on once there is room', async () => {
  const { ledgers, dir } = await open([])
  const peer = await startPeer(BUSY)
  const nearlyFull = { ...fs.statfsSync(dir), bavail: 1000 }
  const statfs = vi.spyOn(fs, 'statfsSync').mockReturnValue(nearlyFull)
  onTestFinished(() => statfs.mockRestore())
  const node = await startNode(ledgers, { peer })
  await pass(601_000)
  expect([node.asked.length, node.backfill.awaited]).toEqual([0, BUSY.length])
  expect(examineOutputs(node.backfill.status)[0]?.found).toContain('the disk is too full')
  statfs.mockRestore()
  await node.untilMissing(0)
  await expectWhole(ledgers)
})

it('goes on after the disk has failed to read', async () => {
  const { ledgers } = await open(BUSY.slice(1))
  const fault = new LedgerStoreError('io', 'Too many open files')
  vi.spyOn(ledgers.activity, 'findHoles').mockRejectedValueOnce(fault)
  vi.spyOn(ledgers, 'header').mockRejectedValueOnce(fault)
  const node = await startNode(ledgers, { peer: await startPeer(BUSY) })
  await node.untilMissing(0)
  await expectWhole(ledgers)
})

it('asks rarely for what nobody has, but never gives up, and forgets what is pruned', async () => {
  const [own, theirs] = [await open(BUSY.slice(2)), await open([])]
  const node = await startNode(own.ledgers, { old: withoutHoldings((await startNode(theirs.ledgers)).services) })
  await pass(601_000)
  expect(node.asked.length).toBeLessThanOrEqual(2 * 10)
  expect([node.backfill.awaited, node.backfill.status.missing?.count]).toEqual([0, 2])
  await theirs.ledgers.putOutputs(3, outputsOf('3'))
  await node.untilMissing(1)
  await own.ledgers.prune(2)
  await node.untilMissing(0)
})

it('rests between its turns while the executor is behind', async () => {
  const peer = await startPeer(BUSY)
  const node = await startNode((await open([])).ledgers)
  node.backlog.next = 100
  node.peers.peer = peer
  await until(() => node.asked.length > 0)
  const startMs = performance.now()
  await until(() => node.asked.length > 1)
  expect(performance.now() - startMs).toBeGreaterThan(450)
})

it('fetches and serves the outputs before a gap, and counts none within it', async () => {
  const base = (await (await open()).ledgers.linkRecord(100)) as Uint8Array
  const openShort = sparseChain(9, BUSY)
  const [own, theirs] = [await openShort([3]), await openShort([1, 5, 7])]
  for (const { ledgers } of [own, theirs]) await ledgers.skipTo({ milestones: [], base })
  const node = await startNode(own.ledgers)
  expect(node.backfill.status.missing).toEqual({ first: 1, last: 7, count: 3 })
  node.peers.late = (await startNode(theirs.ledgers)).services
  await node.untilMissing(0)
  await expectWhole(await own.ledgers.rangeOf(1), [1, 3, 5, 7])
})

it('does not claim to hold damaged outputs, and replaces them', async () => {
  const { ledgers } = await open()
  await ledgers.putOutputs(7, outputsOf('rotten'))
  const node = await startNode(ledgers)
  node.backfill.holes.noteDamaged(7)
  await node.untilMissing(1)
  expect(holdingsOf(ledgers, node.backfill.holes).holes).toEqual([{ first: 7, last: 7 }])
  node.peers.late = await startPeer(BUSY)
  await node.untilMissing(0)
  await expectWhole(ledgers)
})

const STEPS = makeChangingChain(300, [])
/** The first ledger of the start that a peer with 300 ledgers offers. */
const NEXT = STEPS[236]!
const startHolder = async (base = 0) => (await startNode(await recentStore(STEPS, base))).services

const CHANGING = makeChangingChain(100, [25, 60])

/** Each changes the honest run of ledgers 1 to 90. */
const LIES: Record<string, (run: pb.HistoryRun) => void> = {
  body: (run) => rewrite(run, 40, { inputs: [input(USERS[0] as string, 'lie')] }),
  certificate: (run) => rewrite(run, 40, {}, { ...CHANGING[39]!.certificate, round: 7 }),
  'certified ledger': (run) => {
    const twin = makeLedger(CHANGING[88]!.ledger)
    rewrite(run, 90, twin, certify(twin, SIGNERS))
  },
  output: (run) => void Object.assign(run.ledgers[40]!, { outputs: encodeOutputList(outputsOf('lie')) }),
  milestone: (run) => rewrite(run, 60, { config: makeConfig(SIGNERS.slice(0, 1)) }),
  'milestone, which lacks its config': (run) => rewrite(run, 60, { config: null })
}

function rewrite(run: pb.HistoryRun, seq: number, change: Partial<Ledger>, certificate?: Certificate): void {
  const step = CHANGING[seq - 1]!
  const record = encodeLedgerRecord({ ...step.ledger, ...change }, certificate ?? step.certificate, step.config.unl)
  Object.assign(run.ledgers[seq - 1]!, { record })
}

it.each(Object.keys(LIES))('fetches older ledgers in runs, past a peer that serves a false %s', async (lie) => {
  const honest = (await startNode(await recentStore(CHANGING, 0))).services
  const history: Services[string] = async (...request) => {
    const run = pb.HistoryRun.decode(await honest.history!(...request))
    LIES[lie]!(run)
    return pb.HistoryRun.encode(run)
  }
  const ledgers = await recentStore(CHANGING, 90)
  const node = await startNode(ledgers, { liar: { history } })
  expect(JSON.stringify(examineOutputs(node.backfill.status))).toMatch(/yet to fetch.*ledger import/)
  await until(() => node.backfill.status.older?.obstacle !== null)
  expect([ledgers.first(), node.backfill.awaited]).toEqual([91, 90])
  expect(examineOutputs(node.backfill.status)[0]?.found).toContain('90 old ledgers cannot be fetched: no peer')
  node.peers.honest = honest
  await until(() => node.backfill.awaited === 0)
  expect(await verifyKept(ledgers)).toMatchObject({ ok: true, firstSeq: 1, outputsMissing: 0 })
  expect([new Set(node.reported), node.asked]).toEqual([new Set(['liar']), []])
})

it.each([
  ['fetches the gap later if it skips to a peer that still awaits it', 1, { first: 21, last: 236 }],
  ['awaits nothing if it skips to a peer that has pruned the gap', 201, null],
  ['fetches the gap later if another peer awaits it', 201, { first: 21, last: 236 }]
])('%s', async (_, from, awaited) => {
  const [ledgers, theirs] = [await recentStore(STEPS.slice(0, 20), 0), await recentStore(STEPS, 200)]
  await theirs.older.expect('full', { from })
  const peer = await startNode(theirs)
  const { network, peers } = await startNode(ledgers, { peer: peer.services })
  if (from > 1 && awaited) peers.other = await startHolder(290)
  network.requestStream = async function* (source, name, body) {
    if (source !== 'peer') throw new RequestError('unsupported', name)
    yield* name === 'start'
      ? serveStart(theirs, body)
      : [encodeLedgerRecord(NEXT.ledger, NEXT.certificate, NEXT.config.unl)]
  }
  const options = { network, ledgers, history: 'full', chain: { isValidator: () => true }, log }
  // As after a crash, nothing is written after the skip itself.
  const putMeta = vi.spyOn(ledgers, 'putMeta').mockRejectedValue(new Error('crashed'))
  const said = await skipLostLedgers(Object.keys(peers), { ...options, signal: new AbortController().signal } as never)
  putMeta.mockRestore()
  await ledgers.older.load()
  expect(said).toContain(awaited ? 'left to the backfill' : 'kept by no peer')
  expect(ledgers.older.awaited).toEqual(awaited)
  if (awaited === null) return
  await appendAll(ledgers, STEPS.slice(236))
  await startNode(ledgers, { ...peers, holder: await startHolder() })
  await until(() => ledgers.older.incompleteBefore === undefined)
  expect(await verifyKept(ledgers)).toMatchObject({ ok: true, firstSeq: 1, outputsMissing: 0 })
})

it('never claims the outputs that have not come with their ledgers, and fetches them from another peer', async () => {
  const { ledgers } = await open()
  await ledgers.prune(90)
  await ledgers.older.expect('full', { backupFrom: 1 })
  const partial = await startPeer(BUSY.slice(10))
  const node = await startNode(ledgers)
  node.peers.partial = partial
  await until(() => {
    const { checkedUntil, holes } = holdingsOf(ledgers, node.backfill.holes)
    expect(ledgers.first() > 1 || checkedUntil < 1 || holes.length > 0).toBe(true)
    expect(node.backfill.awaited).toBeGreaterThan(0)
    return node.backfill.status.missing?.count === 10
  })
  await pass(5000)
  expect(ledgers.older.incompleteBefore).toBe(1)
  expect(holdingsOf(ledgers, node.backfill.holes)).toMatchObject({ awaitedFrom: 1, hasBackup: true })
  node.peers.late = await startPeer(BUSY)
  await until(() => ledgers.older.incompleteBefore === undefined)
  expect(holdingsOf(ledgers, node.backfill.holes)).not.toHaveProperty('hasBackup')
  await expectWhole(ledgers)
})

it('takes older ledgers for lost only if all validators lack them and no backup has them, and still asks', async () => {
  const [short, whole] = [await startHolder(290), await startHolder()]
  const [joined, restored] = [await recentStore(STEPS, 290), await recentStore(STEPS, 290)]
  await restored.older.expect('full', { backupFrom: 1 })
  const [absent = '', ...present] = GENESIS.config.unl
  const peers = Object.fromEntries(present.map((key) => [key, short]))
  const beside = await recentStore(STEPS, 290)
  await startNode(joined, peers)
  await startNode(beside, { ...peers, [absent]: (await startNode(restored, peers)).services })
  await pass(120_000)
  expect(joined.older.awaited).not.toBeNull()
  peers[absent] = short
  await until(() => joined.older.awaited === null)
  await pass(60_000)
  expect(restored.older.awaited).not.toBeNull()
  expect(beside.older.awaited).not.toBeNull()
  expect(joined.older.incompleteBefore).toBe(291)
  peers.archive = whole
  await until(() => joined.first() === 1)
})

it('fetches all that a pruning inviter still has, and then awaits no more, although a validator is down', async () => {
  const [ledgers, offered] = [await recentStore(STEPS, 290), await recentStore(STEPS, 20)]
  await offered.older.expect('full', { from: 21 })
  await ledgers.older.expect('full', { from: 10, pruningPeer: 'inviter' })
  const { peers } = await startNode(ledgers)
  await pass(120_000)
  expect(ledgers.older.awaited).toEqual({ first: 10, last: 290 })
  peers.inviter = (await startNode(offered)).services
  await until(() => ledgers.first() === 21)
  await pass(120_000)
  expect([ledgers.older.wanted, ledgers.older.incompleteBefore]).toEqual([null, undefined])
})

it.each([
  ['stops early if the older ledgers will not fit on the disk', 400_000, 163],
  ['goes on after one run of large ledgers on a nearly full disk', 4000, 1]
])('%s', async (_, laterRunBytes, first) => {
  const length = vi.spyOn(RUN, 'ledgers', 'get').mockReturnValue(4)
  const size = vi.spyOn(runs, 'bytesOfRun').mockReturnValue(laterRunBytes).mockReturnValueOnce(400_000)
  for (const spy of [length, size]) onTestFinished(() => spy.mockRestore())
  const [ledgers, peer] = [await recentStore(STEPS, 290), await startHolder()]
  const disk = fs.statfsSync(ledgers.path)
  const bavail = Math.ceil((2 * reserveOf(disk.blocks * disk.bsize) + 2_000_000) / disk.bsize)
  const statfs = vi.spyOn(fs, 'statfsSync').mockReturnValue({ ...disk, bavail })
  onTestFinished(() => statfs.mockRestore())
  const { backfill } = await startNode(ledgers, { peer })
  await until(() => backfill.status.lacksRoom || ledgers.first() === 1)
  expect(ledgers.first()).toBe(first)
})
