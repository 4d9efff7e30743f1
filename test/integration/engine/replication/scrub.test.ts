import { cp } from 'node:fs/promises'
import { ClassicLevel } from 'classic-level'
import { pino } from 'pino'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { encodeLedgerRecord, encodeOutputList, parseLedgerRecord } from '../../../../src/base/codec/index.ts'
import type { ProposalPool } from '../../../../src/engine/replication/driver/proposal-pool.ts'
import { serve } from '../../../../src/engine/replication/fetch/services.ts'
import { Scrub } from '../../../../src/engine/replication/history/scrub.ts'
import { serveJoining } from '../../../../src/governance/join/join-services.ts'
import type { Network, RequestHandler } from '../../../../src/network/index.ts'
import { verifyChain } from '../../../../src/storage/ledger/index.ts'
import { KEYS } from '../../../../src/storage/ledger/keys.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { useCachedVerification } from '../../../helpers/cached-verification.ts'
import { useInlineReads } from '../../../helpers/inline-reads.ts'
import { log, makeDir } from '../../../unit/storage/ledger/chain.ts'
import { fillStore, makeChangingChain, type Step } from '../../../unit/storage/ledger/changing-chain.ts'

useCachedVerification()

vi.setConfig({ testTimeout: 60_000, hookTimeout: 60_000 })
useInlineReads()

// The scrub pauses for seconds to spare a running node. These tests check what it repairs, so its pauses are shortened.
vi.mock(import('../../../../src/base/util/pause.ts'), async (original) => {
  const { pause, ...others } = await original()
  return { ...others, pause: (ms: number, signal: AbortSignal) => pause(ms / 10, signal) }
})

const LENGTH = 140
/** One of them changes the config far below those that a start looks at. */
const chain = makeChangingChain(LENGTH, [20, 50, 130])
const at = (seq: number) => chain[seq - 1] as Step

type Level = ClassicLevel<string, Uint8Array>
type Dir = Awaited<ReturnType<typeof makeDir>>
type Handlers = Map<string, RequestHandler>

let full: Dir
let peerDir: Dir
let peer: LedgerStore
let honest: Handlers
let dir: Dir
let store: LedgerStore

beforeAll(async () => {
  full = await makeDir()
  peerDir = await makeDir()
  await (await fillStore(full.path, chain)).close()
  await cp(full.path, peerDir.path, { recursive: true })
  peer = await LedgerStore.open(peerDir.path, { log })
  honest = await handlersOf(peer)
})

afterAll(async () => {
  await peer.close()
  await full.remove()
  await peerDir.remove()
})

beforeEach(async () => {
  dir = await makeDir()
  await cp(full.path, dir.path, { recursive: true })
})

afterEach(async () => {
  await store.close()
  await dir.remove()
})

/** What a node with this store answers its peers. */
async function handlersOf(ledgers: LedgerStore): Promise<Handlers> {
  const handlers: Handlers = new Map()
  const network = {
    handle: async (name: string, _: number, _options: unknown, handler: RequestHandler) => handlers.set(name, handler)
  } as unknown as Network
  await serve(network, {} as ProposalPool, ledgers)
  await serveJoining(network, {} as never, ledgers, log)
  return handlers
}

/** A network of peers, and what is said of them. */
function makeNetwork(peers: Record<string, Handlers>) {
  const blamed: string[] = []
  async function* requestStream(name: string, service: string, request: Uint8Array): AsyncGenerator<Uint8Array> {
    const answer = peers[name]?.get(service)?.(request, 'somebody', new AbortController().signal)
    if (answer === undefined) throw new Error('not connected')
    if (answer instanceof Promise) yield await answer
    else yield* answer
  }
  const request = async (...call: Parameters<typeof requestStream>) => {
    for await (const answer of requestStream(...call)) return answer
    throw new Error('no answer')
  }
  const network = { requestStream, request, report: (name: string) => blamed.push(name) } as unknown as Network
  return { network, blamed }
}

const flip = (bytes: Uint8Array): Uint8Array => {
  const flipped = Buffer.from(bytes)
  flipped[flipped.length >> 1] = (flipped[flipped.length >> 1] as number) ^ 4
  return flipped
}

const openLevel = (): Level => new ClassicLevel(dir.path, { keyEncoding: 'utf8', valueEncoding: 'view' })

async function readAll(keys: { toString(): string }[]): Promise<string[]> {
  const level = openLevel()
  const all = await level.getMany(keys.map((key) => key.toString()))
  await level.close()
  return all.map((bytes, index) => `${keys[index]} ${Buffer.from(bytes ?? []).toString('hex')}`)
}

/** Flips a bit of each record of the closed store. */
async function damage(keys: { toString(): string }[]): Promise<void> {
  const level = openLevel()
  for (const key of keys) {
    const bytes = await level.get(key.toString())
    if (bytes === undefined) throw new Error(`${key} is not there`)
    await level.put(key.toString(), flip(bytes))
  }
  await level.close()
}

interface Look {
  warnings: string[]
  scrub: Scrub
  lostOutputs: number[]
}

/** Opens the store, and looks at it as a node does until `isDone`. */
async function look(network: Network, peers: string[], isDone: (look: Look) => boolean): Promise<Look> {
  store = await LedgerStore.open(dir.path, { log })
  expect(store.repaired()).toBeNull()
  const warnings: string[] = []
  const destination = { write: (line: string) => void warnings.push(JSON.parse(line).msg) }
  const told = pino({ level: 'warn' }, destination)
  const lostOutputs: number[] = []
  const scrub = new Scrub({
    ledgers: store,
    network,
    log: told,
    peersAt: () => peers,
    giveWay: async () => {},
    onRepaired: () => {},
    onOutputsLost: (seq) => lostOutputs.push(seq)
  })
  void scrub.start()
  await vi.waitFor(() => expect(isDone({ warnings, scrub, lostOutputs })).toBe(true), { timeout: 40_000, interval: 20 })
  await scrub.stop()
  return { warnings, scrub, lostOutputs }
}

const hasWarned = ({ warnings }: Look): boolean => warnings.length > 0

/** One record of each kind; several ledgers in a row; the first one; one that changed the config, with its neighbours. */
const DAMAGED = [
  ...[1, 30, 40, 41, 42, 43, 49, 50, 51].map((seq) => KEYS.ledger(seq)),
  KEYS.milestone(20),
  KEYS.config(at(20).ledger.header.result.configHash),
  KEYS.hash(at(33).ledger.hash),
  KEYS.inputs(35),
  KEYS.outputs(35),
  KEYS.users(at(37).ledger.header.usersHash)
]

describe('damaged ledgers below those that a start looks at', () => {
  it('are mended from a peer, whatever is damaged', async () => {
    const before = await readAll(DAMAGED)
    await damage(DAMAGED)
    const { network, blamed } = makeNetwork({ honest })
    const { warnings } = await look(network, ['gone', 'honest'], ({ warnings: told }) => told.length === 2)
    // Those that the last ones are proven by come first.
    expect(warnings).toEqual([
      expect.stringMatching(/^2 ledgers, the first 20, .* repaired from peers/),
      expect.stringMatching(/ledgers, the first 1, .* repaired from peers/)
    ])
    expect(await verifyChain(store)).toMatchObject({ ok: true, checked: LENGTH, milestones: 3, outputsMissing: 0 })
    expect(blamed).toEqual([])
    await store.close()
    expect(await readAll(DAMAGED)).toEqual(before)
    store = await LedgerStore.open(dir.path, { log })
  })

  it('are mended after those that the next ledger may need', async () => {
    await damage([KEYS.inputs(35), KEYS.inputs(101)])
    const { network } = makeNetwork({ honest })
    const { warnings } = await look(network, ['honest'], ({ warnings: told }) => told.length === 2)
    expect(warnings).toEqual([expect.stringContaining('ledger 101 was'), expect.stringContaining('ledger 35 was')])
  })

  it('are mended also where no more is kept of them than that they changed the config', async () => {
    const pruned = await LedgerStore.open(dir.path, { log })
    await pruned.prune(60)
    await pruned.close()
    await damage([KEYS.ledger(20), KEYS.ledger(50), KEYS.ledger(59)])
    const { network } = makeNetwork({ honest })
    await look(network, ['honest'], ({ warnings }) => warnings.length === 2)
    expect(await verifyChain(store)).toMatchObject({ ok: true, firstSeq: 60, milestones: 3 })
  })
})

it('reports damaged outputs that no peer has as lost', async () => {
  await damage([KEYS.outputs(35)])
  const { lostOutputs } = await look(makeNetwork({}).network, [], (seen) => seen.lostOutputs.length > 0)
  expect(lostOutputs[0]).toBe(35)
})

describe('a peer that lies', () => {
  /** Answers of the honest one, changed. */
  const lying = (change: (answer: Uint8Array) => Uint8Array): Handlers =>
    new Map(
      [...honest].map(([name, handler]) => [
        name,
        async function* (...request: Parameters<RequestHandler>) {
          const answer = handler(...request)
          if (answer instanceof Promise) yield change(await answer)
          else for await (const message of answer) yield change(message)
        }
      ])
    )
  const forge = (answer: Uint8Array): Uint8Array => {
    let parsed: ReturnType<typeof parseLedgerRecord>
    try {
      parsed = parseLedgerRecord(answer)
    } catch {
      return encodeOutputList([{ user: 'ab'.repeat(32), content: Buffer.from('a lie') }])
    }
    const { ledger, certificate } = parsed
    const { unl } = at(ledger.header.seq).config
    const signed = certificate(unl)
    // The right ledger, signed by too few.
    return encodeLedgerRecord(ledger, { ...signed, signatures: signed.signatures.slice(0, 1) }, unl)
  }

  it.each([
    ['with other ledgers', () => lying(forge)],
    ['with what cannot be read', () => lying(flip)]
  ])('%s is blamed, and another one is asked', async (_, makeLiar) => {
    await damage([KEYS.ledger(45), KEYS.outputs(35)])
    const { network, blamed } = makeNetwork({ liar: makeLiar(), honest })
    await look(network, ['liar', 'honest'], hasWarned)
    expect(await verifyChain(store)).toMatchObject({ ok: true, checked: LENGTH })
    expect(blamed).toEqual(['liar', 'liar'])
  })

  it('gets nothing in where it is the only one', async () => {
    await damage([KEYS.ledger(45), KEYS.outputs(35)])
    const { network } = makeNetwork({ liar: lying(forge) })
    const { warnings, scrub } = await look(network, ['liar'], ({ warnings: told }) => told.length >= 2)
    expect(warnings).toEqual([
      expect.stringContaining('no peer has a copy now: the answers to ledger 35'),
      expect.stringContaining('no peer has a copy now: ledger 45')
    ])
    expect(scrub.lost).toBe(35)
    await expect(store.getOutputs(35)).rejects.toMatchObject({ code: 'damaged' })
    await expect(store.get(45)).rejects.toMatchObject({ code: 'damaged' })
  })
})

it('what nobody has is told once, not handed to others, and mended when somebody has it', async () => {
  await damage([KEYS.ledger(45)])
  const peers: Record<string, Handlers> = {}
  const { network } = makeNetwork(peers)
  const isTried = ({ warnings }: Look): boolean => {
    // Somebody is there at last.
    if (warnings.length === 1) peers.late = honest
    return warnings.length === 2
  }
  const { warnings, scrub } = await look(network, ['late'], isTried)
  expect(warnings[0]).toContain('no peer has a copy now')
  expect(warnings[1]).toContain('repaired')
  expect(scrub.lost).toBeNull()
  expect(await verifyChain(store)).toMatchObject({ ok: true })
})

it('resumes after a restart where it has stopped, and still reaches the older ledgers', async () => {
  const { network } = makeNetwork({})
  const checkUntil = async (count: number): Promise<number[]> => {
    store = await LedgerStore.open(dir.path, { log })
    const found: number[] = []
    const onOutputsLost = (seq: number) => void (found.push(seq) === count && scrub.stop())
    const scrub: Scrub = new Scrub({
      ledgers: store,
      network,
      log,
      peersAt: () => [],
      giveWay: async () => {},
      onRepaired: () => {},
      onOutputsLost
    })
    await scrub.start()
    await store.close()
    return found
  }
  await damage([5, 35, 65].map(KEYS.outputs))
  expect(await checkUntil(2)).toEqual([5, 35])
  expect(await checkUntil(3)).toEqual([35, 65, 5])
})
