import { pino } from 'pino'
import { describe, expect, it, vi } from 'vitest'
import {
  EMPTY_OUTPUTS_ROOT,
  encodeOutputList,
  encodeProposalMessage,
  outputsRootOf,
  proposalHashOf
} from '../../../../src/base/codec/index.ts'
import { LedgersRequest } from '../../../../src/base/codec/pb/sync.ts'
import { type OwnProposal, ProposalPool } from '../../../../src/engine/replication/driver/proposal-pool.ts'
import { fetchOutputs } from '../../../../src/engine/replication/fetch/outputs.ts'
import { ProposalFetcher } from '../../../../src/engine/replication/fetch/proposal-fetcher.ts'
import { serve } from '../../../../src/engine/replication/fetch/services.ts'
import type { Network, RequestHandler, RequestOptions } from '../../../../src/network/index.ts'
import type { LedgerStore } from '../../../../src/storage/ledger/index.ts'
import { makeSigner } from './forwarding/helpers.ts'

const log = pino({ level: 'silent' })
const OUTPUTS = [{ user: 'ab'.repeat(32), content: Buffer.from('the answer') }]
const OTHERS = [{ user: 'ab'.repeat(32), content: Buffer.from('a lie') }]

/** Peers by name with what each answers; null: nothing. */
function makeNetwork(answers: Record<string, Uint8Array | null>) {
  const asked: string[] = []
  const reported: string[] = []
  const network = {
    request: async (peer: string) => {
      asked.push(peer)
      const answer = answers[peer] ?? null
      if (answer === null) throw new Error('not here')
      return answer
    },
    report: (peer: string, reason: string) => reported.push(`${peer} ${reason}`)
  } as unknown as Network
  return { network, asked, reported }
}

describe('outputs from peers', () => {
  const root = outputsRootOf(OUTPUTS)
  const signal = new AbortController().signal

  it('count only when they are those that were agreed; who sends others is reported', async () => {
    const { network, asked, reported } = makeNetwork({
      gone: null,
      liar: encodeOutputList(OTHERS),
      garbage: Buffer.from('garbage'),
      honest: encodeOutputList(OUTPUTS)
    })
    const found = await fetchOutputs(network, 5, root, ['gone', 'liar', 'garbage', 'honest', 'idle'], { log, signal })
    expect(found).toHaveLength(1)
    expect(Buffer.from(found?.[0]?.content ?? []).toString()).toBe('the answer')
    expect(asked).toEqual(['gone', 'liar', 'garbage', 'honest'])
    expect(reported).toEqual(['liar wrong-answer', 'garbage wrong-answer'])
  })

  it('are none when nobody has them, and nobody is asked any more once that is ended', async () => {
    const { network } = makeNetwork({ liar: encodeOutputList(OTHERS) })
    expect(await fetchOutputs(network, 5, root, ['gone', 'liar'], { log, signal })).toBeNull()
    const ended = makeNetwork({ honest: encodeOutputList(OUTPUTS) })
    const options = { log, signal: AbortSignal.abort() }
    expect(await fetchOutputs(ended.network, 5, root, ['honest'], options)).toBeNull()
    expect(ended.asked).toEqual([])
  })
})

describe('ledgers for a peer', () => {
  /** What a node with ledgers 1 to 3 answers; one more closes each time that it waits, up to `last`. */
  async function ask(from: number, count: number, last: number): Promise<{ seqs: number[]; waited: number }> {
    let tip = 3
    let waited = 0
    const ledgers = {
      first: () => 1,
      tip: () => ({ seq: tip }),
      records: async function* (first: number, end: number) {
        for (let seq = first; seq <= Math.min(end, tip); seq++) yield Uint8Array.of(seq)
      },
      nextAppend: async () => {
        waited++
        if (tip < last) tip++
      }
    } as unknown as LedgerStore
    const handlers = new Map<string, RequestHandler>()
    const network = {
      handle: async (name: string, _version: number, _options: unknown, handler: RequestHandler) => {
        handlers.set(name, handler)
      }
    } as unknown as Network
    await serve(network, {} as ProposalPool, ledgers)
    const request = LedgersRequest.encode({ from, count })
    const answer = handlers.get('ledgers')?.(request, 'peer', new AbortController().signal)
    const seqs: number[] = []
    for await (const [seq = 0] of answer as AsyncIterable<Uint8Array>) seqs.push(seq)
    return { seqs, waited }
  }

  it('go on with those that close meanwhile, until none does or enough were sent', async () => {
    expect(await ask(2, 256, 3)).toEqual({ seqs: [2, 3], waited: 1 })
    expect(await ask(2, 256, 6)).toEqual({ seqs: [2, 3, 4, 5, 6], waited: 4 })
    expect(await ask(2, 3, 6)).toEqual({ seqs: [2, 3, 4], waited: 1 })
    expect(await ask(4, 256, 5)).toEqual({ seqs: [4, 5], waited: 3 })
  })

  it('are not waited for by who asks for less than all, or for what is far ahead', async () => {
    expect(await ask(1, 2, 6)).toEqual({ seqs: [1, 2], waited: 0 })
    expect(await ask(5, 256, 6)).toEqual({ seqs: [], waited: 0 })
  })
})

describe('proposals from peers', () => {
  const networkId = 'ab'.repeat(32)
  const hash = '01'.repeat(32)
  const result = { status: 'ok', stateRoot: hash, outputsRoot: EMPTY_OUTPUTS_ROOT, configHash: hash } as const
  const options = { networkId, log, inputBytes: () => 1024 }

  function propose(signer = makeSigner(), timeMs = 1, seq = 5): OwnProposal {
    const pool = new ProposalPool({ ...options, signer, fetch: async () => [] })
    return pool.create({ seq, lcl: hash, timeMs, result, selection: { users: [], inputs: [] }, approvals: [] })
  }

  /** Peers by name with what each sends; null: it is silent until the request is given up. */
  function makePeers(answers: Record<string, OwnProposal[] | null>) {
    const sent: OwnProposal[] = []
    const network = {
      publicKey: 'own',
      report: (peer: string) => expect.fail(`${peer} is reported`),
      requestStream: async function* (peer: string, _name: string, _body: unknown, { signal }: RequestOptions) {
        const proposals = answers[peer]
        if (proposals === null) {
          await new Promise((_, reject) => signal?.addEventListener('abort', () => reject(new Error('given up'))))
        }
        for (const proposal of proposals ?? []) {
          sent.push(proposal)
          yield encodeProposalMessage(proposal.whole)
        }
      }
    } as unknown as Network
    return { fetcher: new ProposalFetcher(network, networkId, log), sent }
  }

  const hashesOf = (proposals: OwnProposal[]) => proposals.map(({ proposal }) => proposal.hash)

  it('do not wait for peers that are silent, nor for what another one lacks', async () => {
    const all = [propose(), propose()]
    const { fetcher } = makePeers({ silent: null, mute: null, poor: all.slice(0, 1), rich: all.slice(1) })
    const from = ['own', 'silent', 'mute', 'poor', 'rich']
    const found = await fetcher.fetch(hashesOf(all), from, new AbortController().signal)
    expect(found.map(({ signed }) => proposalHashOf(signed))).toEqual(hashesOf(all))
  })

  it('are asked for once for the hints of a peer, even while it is asked for parts', () => {
    const requestStream = vi.fn(async function* () {
      yield await new Promise<Uint8Array>(() => {})
    })
    const fetcher = new ProposalFetcher({ requestStream } as unknown as Network, networkId, log)
    const stop = new AbortController()
    for (const isWanted of [undefined, undefined, () => true, () => true]) {
      void fetcher.fetch([hash], ['peer'], stop.signal, isWanted)
    }
    expect(requestStream).toHaveBeenCalledTimes(2)
    stop.abort()
  })

  it('are no more than a ledger has, whatever a coordinator names', async () => {
    const [liar, honest, stranger] = [makeSigner(), makeSigner(), makeSigner()]
    const unl = new Set([liar.publicKey, honest.publicKey])
    const ask = async (named: OwnProposal[]) => {
      const { fetcher, sent } = makePeers({ liar: named })
      const fetch: ConstructorParameters<typeof ProposalPool>[0]['fetch'] = (...request) => fetcher.fetch(...request)
      const pool = new ProposalPool({ ...options, signer: makeSigner(), fetch })
      const found = await pool.fetch(hashesOf(named), 5, unl, 'liar')
      return [sent.length, found.length]
    }
    const many = Array.from({ length: 8 }, (_, index) => propose(liar, index + 1))
    expect(await ask([propose(honest), ...many])).toEqual([3, 2])
    expect(await ask([propose(honest, 1, 4), ...many])).toEqual([1, 0])
    expect(await ask([propose(stranger), ...many])).toEqual([1, 0])
  })
})
