import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import {
  EMPTY_OUTPUTS_ROOT,
  encodeLedgerRecord,
  encodeOutputList,
  encodeProposalMessage,
  outputsRootOf
} from '../../../../src/base/codec/index.ts'
import { ContractPiece, ContractRequest } from '../../../../src/base/codec/pb/join.ts'
import { Holdings, LedgersRequest, StateChunks, StateRequest } from '../../../../src/base/codec/pb/sync.ts'
import { blake3Hex } from '../../../../src/base/crypto/index.ts'
import { ProposalPool } from '../../../../src/engine/replication/driver/proposal-pool.ts'
import { fetchOutputs } from '../../../../src/engine/replication/fetch/outputs.ts'
import { ProposalFetcher } from '../../../../src/engine/replication/fetch/proposal-fetcher.ts'
import { StateSources } from '../../../../src/engine/replication/fetch/state-sources.ts'
import { CatchUp } from '../../../../src/engine/replication/history/catch-up.ts'
import { LedgerRepair } from '../../../../src/engine/replication/history/ledger-repair.ts'
import { type SkipOptions, skipLostLedgers } from '../../../../src/engine/replication/history/skip.ts'
import type { ProgramStore } from '../../../../src/governance/deploy/store.ts'
import { ProgramFetcher } from '../../../../src/governance/deploy/transfer.ts'
import { FileFetch } from '../../../../src/governance/join/fetch-files.ts'
import { takeStart } from '../../../../src/governance/join/take-start.ts'
import { encodeManifest, manifestHash, PIECE_BYTES } from '../../../../src/governance/programs/manifest.ts'
import { ANSWER_MS_MAX } from '../../../../src/network/fetch/fetch.ts'
import type { Network } from '../../../../src/network/index.ts'
import { decodeLinkRecord, type LedgerStore, type TrustChain } from '../../../../src/storage/ledger/index.ts'
import { encodeLinkRecord } from '../../../../src/storage/ledger/link-record.ts'
import { fetchAll } from '../../../../src/storage/state/copy/fetcher.ts'
import { useCachedVerification } from '../../../helpers/cached-verification.ts'
import { type Answers, SlowSources, type Source } from '../../../helpers/slow-sources.ts'
import { makeSigner } from '../../../unit/engine/replication/forwarding/helpers.ts'
import { GENESIS, log, makeChain, ZERO } from '../../../unit/storage/ledger/chain.ts'

useCachedVerification()
vi.setConfig({ testTimeout: 60_000 })

const { signal } = new AbortController()
const HASH = '01'.repeat(32)
/** The first stays inside the shortest timeout of any fetch. */
const SLOW: [string, Source][] = [
  ['answers late', { delayMs: 2900 }],
  ['trickles', { bytesPerSecond: 10 }]
]

async function makeDir(): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'hp-fetch-'))
  onTestFinished(() => rm(dir, { recursive: true, force: true }))
  return dir
}

function makeProgram(contents: Buffer[]) {
  const files = contents.map((content, index) => {
    return { path: `bin/${100 + index}`, bytes: content.length, executable: true, hash: blake3Hex(content) }
  })
  const manifest = { binary: 'bin/100', args: [], files }
  const answers: Answers = (_, request) => {
    const { path, offset } = ContractRequest.decode(request)
    const content = contents[files.findIndex((file) => file.path === path)]?.subarray(offset, offset + PIECE_BYTES)
    return [
      content === undefined ? encodeManifest(manifest) : ContractPiece.encode({ content: new Uint8Array(content) })
    ]
  }
  const expectIn = async (dir: string): Promise<void> => {
    expect(await readdir(dir)).toEqual(['bin'])
    for (const { path, hash } of files) expect(blake3Hex(await readFile(join(dir, path)))).toBe(hash)
  }
  return { manifest, answers, expectIn }
}

const chain = makeChain(30)
const records = chain.map(({ ledger, certificate }) => encodeLedgerRecord(ledger, certificate, GENESIS.config.unl))
const ledgerAnswers: Answers = (_, request) => {
  const { from, count } = LedgersRequest.decode(request)
  return records.slice(from - 1, from - 1 + count)
}

/** Offers the start after ledger `seq`. The stores of these tests take any start. */
function startAt(seq: number): Answers {
  const { ledger, certificate } = chain[0] as (typeof chain)[number]
  const header = { ...ledger.header, seq }
  const base = encodeLinkRecord({ ...ledger, header }, { ...certificate, seq }, GENESIS.config.unl)
  return (service) => (service === 'start' ? [base] : records.slice(0, 1))
}

async function joinFrom(sources: Record<string, Source>): Promise<{ base: number; ms: number }> {
  const peers = new SlowSources(sources, startAt(500))
  const [peer = ''] = peers.names
  const network = { ...peers.network, connected: () => peers.names, peer: () => ({ seq: 1000 }) } as unknown as Network
  const store = { startFrom: async () => {} } as unknown as LedgerStore
  const { value, ms } = await peers.time(takeStart(store, { network, peer, ledgers: 500, log, signal }))
  return { base: value === null ? 0 : decodeLinkRecord(value.base).header.seq, ms }
}

async function catchUpFrom(peers: SlowSources, onAdopt?: (seq: number) => unknown, liar?: string): Promise<number> {
  const adopted: number[] = []
  let end = (): void => {}
  const catchUp = new CatchUp({
    onFailure: (error) => expect.unreachable(String(error)),
    log,
    tip: () => adopted.length,
    link: async () => ({ link: chain[adopted.length - 1]?.ledger ?? ZERO, config: GENESIS.config }),
    peersAt: () => peers.names,
    fetch: (peer, request, options) => peers.network.requestStream(peer, 'ledgers', request, options),
    adopt: async ({ header }) => {
      await onAdopt?.(header.seq)
      if (adopted.push(header.seq) === chain.length) end()
    },
    onBadLedger: (_, detail) => expect.fail(detail),
    onGap: () => expect.fail('no ledger is lost'),
    gapPatienceMs: 0
  })
  const ended = new Promise<void>((resolve) => {
    end = resolve
  })
  if (liar !== undefined) catchUp.hear(2 ** 40, liar, true)
  catchUp.hear(chain.length, 'good', true)
  const { ms } = await peers.time(ended)
  await catchUp.stop()
  expect(adopted).toEqual(chain.map(({ ledger }) => ledger.header.seq))
  return ms
}

async function copyChunks(sources: Record<string, Source>, count: number, link?: number) {
  const content = new Uint8Array(65_536)
  const want = { path: 'file', level: 0, hash: blake3Hex(content), bytes: content.length }
  const wants = Array.from({ length: count }, (_, index) => ({ ...want, index }))
  const answers: Answers = (_, request) => [
    StateChunks.encode({ chunks: StateRequest.decode(request).wants.map(() => ({ present: true, content })) })
  ]
  const peers = new SlowSources(sources, answers, link)
  const state = new StateSources(peers.network, HASH)
  let accepted = 0
  const copying = fetchAll(
    {
      fetchChunks: (asked, _, ending) => state.fetch(asked, ending),
      onBadSource: () => expect.unreachable(),
      ...{ parallel: 3, timeoutMs: ANSWER_MS_MAX, attempts: 8, signal }
    },
    async () => wants.shift(),
    async (fetched) => {
      accepted += fetched.length
    }
  )
  const { ms } = await peers.time(copying)
  expect(accepted).toBe(count)
  return { ms, overhead: peers.traffic / (count * content.length) }
}

describe.each(SLOW)('a first source that %s', (_, slow) => {
  const sources = { slow, good: {} }
  // No two of these files fit into one answer, so each takes a request.
  const program = makeProgram(Array.from({ length: 20 }, (_, index) => Buffer.alloc(PIECE_BYTES / 2 + 1, index)))

  it('does not hold up a deploy', async () => {
    const [dir, peers] = [await makeDir(), new SlowSources(sources, program.answers)]
    const store = { verified: async () => null, add: (_: unknown, fill: (dir: string) => unknown) => fill(dir) }
    const options = { network: peers.network, sources: () => peers.names, store: store as unknown as ProgramStore }
    const { ms } = await peers.time(new ProgramFetcher(options).program(manifestHash(program.manifest), signal), true)
    expect(ms).toBeLessThan(1000)
    await program.expectIn(dir)
  })

  it('does not hold up the files of a join', async () => {
    const [dir, peers] = [await makeDir(), new SlowSources(sources, program.answers)]
    const fetch = new FileFetch({ network: peers.network, sources: () => peers.names, signal })
    expect((await peers.time(fetch.files(program.manifest.files, dir), true)).ms).toBeLessThan(1000)
    await program.expectIn(dir)
  })

  it('does not hold up a copy of the state', async () => {
    expect((await copyChunks(sources, 320)).ms).toBeLessThan(1500)
  })

  it('does not hold up catching up', async () => {
    expect(await catchUpFrom(new SlowSources(sources, ledgerAnswers))).toBeLessThan(1000)
  })

  it('does not hold up the start of a join', async () => {
    expect(await joinFrom(sources)).toEqual({ base: 500, ms: 520 })
  })

  it('does not hold up a skip of lost ledgers', async () => {
    const peers = new SlowSources(sources, startAt(500))
    const ledgers = { tip: () => ({ seq: 1 }), skipTo: vi.fn(), earlier: () => [], older: { awaited: null } }
    const holdings = Holdings.encode({ ledgers: [], holes: [], checkedUntil: 0, isPruning: true })
    const network = { ...peers.network, request: async () => holdings }
    const options = { network, ledgers, history: 500, chain: { isValidator: () => true }, log, signal }
    expect((await peers.time(skipLostLedgers(peers.names, options as unknown as SkipOptions))).ms).toBe(520)
    expect(ledgers.skipTo).toHaveBeenCalledOnce()
  })

  it('does not hold up a repair', async () => {
    const peers = new SlowSources(sources, ledgerAnswers)
    const mended = new Set<number>()
    const ledgers = {
      first: () => 1,
      tip: () => ({ seq: 30, hash: chain[29]?.ledger.hash }),
      get: async () => ({ ledger: ZERO }),
      link: async (seq: number) => (seq >= 10 && seq < 20 && !mended.has(seq) ? null : chain[seq - 1]?.ledger),
      replace: async ({ header }: typeof ZERO) => void mended.add(header.seq)
    } as unknown as LedgerStore
    const repair = new LedgerRepair({ ledgers, network: peers.network, log, peersAt: () => peers.names, signal })
    const damage = { seq: 10, part: 'ledger' } as Parameters<LedgerRepair['repair']>[0]
    const { value, ms } = await peers.time(repair.repair(damage, { config: GENESIS.config } as TrustChain))
    expect([value, mended.size]).toEqual([true, 10])
    expect(ms).toBeLessThan(1000)
  })

  it('does not hold up outputs', async () => {
    const outputs = [{ user: HASH, content: Buffer.from('the answer') }]
    const peers = new SlowSources(sources, () => [encodeOutputList(outputs)])
    const fetching = fetchOutputs(peers.network, 5, outputsRootOf(outputs), peers.names, { log, signal })
    expect(await peers.time(fetching)).toMatchObject({ value: { length: 1 }, ms: 510 })
  })

  it('costs a proposal half a second, and the next one nothing', async () => {
    const own = { networkId: HASH, log, inputBytes: () => 1024, signer: makeSigner(), fetch: async () => [] }
    const result = { status: 'ok', stateRoot: HASH, outputsRoot: EMPTY_OUTPUTS_ROOT, configHash: HASH } as const
    const content = { seq: 5, lcl: HASH, timeMs: 1, result, selection: { users: [], inputs: [] }, approvals: [] }
    const { proposal, whole } = new ProposalPool(own).create(content)
    const peers = new SlowSources(sources, () => [encodeProposalMessage(whole)])
    const fetcher = new ProposalFetcher(peers.network, HASH, log)
    for (const ms of [510, 10]) {
      expect(await peers.time(fetcher.fetch([proposal.hash], peers.names, signal))).toMatchObject({
        value: { length: 1 },
        ms
      })
    }
  })
})

describe('a large file', () => {
  const large = makeProgram([Buffer.alloc(6 * PIECE_BYTES, 'large')])
  async function fetchFrom(sources: Record<string, Source>): Promise<SlowSources> {
    const [dir, peers] = [await makeDir(), new SlowSources(sources, large.answers)]
    const fetch = new FileFetch({ network: peers.network, sources: () => peers.names, signal })
    await peers.time(fetch.files(large.manifest.files, dir), true)
    await large.expectIn(dir)
    return peers
  }

  it('goes on where a source that turns slow has left it', async () => {
    const peers = await fetchFrom({ turncoat: { delayMs: (request) => (request < 4 ? 10 : 9000) }, good: {} })
    expect(peers.asked).toEqual([...Array(5).fill('turncoat'), 'good', 'good'])
  })

  it('is whole although a quick source mixes wrong pieces into it', async () => {
    const { answers } = makeProgram([Buffer.alloc(6 * PIECE_BYTES, 'wrong')])
    await fetchFrom({ good: { delayMs: 300 }, liar: { answers } })
  })
})

describe('catching up', () => {
  it('leaves a source that answers quickly with one ledger at a time', async () => {
    const peers = new SlowSources({ tiny: { messages: 1, delayMs: 1 }, good: {} }, ledgerAnswers)
    await catchUpFrom(peers)
    expect(peers.asked).toEqual(['tiny', 'good'])
  })

  it('lets a distant quick source overtake a near one that drips ledgers', async () => {
    const distant: Source = { delayMs: 1, firstDelayMs: 450 }
    expect(await catchUpFrom(new SlowSources({ drips: { delayMs: 100 }, good: distant }, ledgerAnswers))).toBeLessThan(
      1100
    )
  })

  it('gets each new ledger soon, although a liar never ends its answer', async () => {
    const closed = (): number => Math.floor((performance.now() - startMs) / 2000) + 1
    const growing: Answers = (service, request) =>
      ledgerAnswers(service, request).slice(0, Math.max(0, closed() + 1 - LedgersRequest.decode(request).from))
    const peers = new SlowSources(
      { liar: { bytesPerSecond: 1, answers: () => [new Uint8Array(999)] }, good: {} },
      growing
    )
    const startMs = performance.now()
    const lagsMs: number[] = []
    await catchUpFrom(peers, (seq) => lagsMs.push(performance.now() - startMs - (seq - 1) * 2000), 'liar')
    expect(Math.max(...lagsMs)).toBeLessThan(4000)
  })

  it('asks no second source while its own disk is the limit', async () => {
    const peers = new SlowSources({ good: {}, other: {} }, ledgerAnswers)
    await catchUpFrom(peers, () => new Promise((resolve) => setTimeout(resolve, 200)))
    expect(peers.asked).toEqual(['good'])
  })
})

it('joins with the history that was asked for, although a quicker peer offers less', async () => {
  expect(await joinFrom({ slow: { delayMs: 2000 }, pruned: { answers: startAt(900) } })).toEqual({
    base: 500,
    ms: 4000
  })
})

it('copies a state past a source that answers quickly with one chunk at a time', async () => {
  const answers = () => [StateChunks.encode({ chunks: [{ present: true, content: new Uint8Array(65_536) }] })]
  expect((await copyChunks({ tiny: { delayMs: 100, answers }, good: { delayMs: 300 } }, 96)).ms).toBeLessThan(600)
})

it('copies a state over a slow link of its own with little extra traffic', async () => {
  const { overhead } = await copyChunks({ a: {}, b: {}, c: {} }, 192, 100_000)
  expect(overhead).toBeLessThan(1.2)
})
