import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { encodeLedgerRecord, parseLedgerRecord } from '../../../../src/base/codec/index.ts'
import type { Ledger } from '../../../../src/base/model/index.ts'
import { ForkWatch } from '../../../../src/engine/replication/history/fork-watch.ts'
import { RestoreGate } from '../../../../src/engine/replication/recovery/restore-gate.ts'
import type { PeerInfo } from '../../../../src/network/index.ts'
import { describeOwnAbstention } from '../../../../src/operator/diagnosis/after-restore.ts'
import type { NodeView } from '../../../../src/operator/node-view.ts'
import { RESTORED_META } from '../../../../src/storage/ledger/restored.ts'
import { certify, GENESIS, log, makeChain, makeLedger, SIGNERS } from '../../storage/ledger/chain.ts'

const { unl } = GENESIS.config
const [A, B, C] = unl as [string, string, string]
const own = makeChain(5).map(({ ledger }) => ledger)
const at = (seq: number) => own[seq - 1] as Ledger
const TIP = at(5)

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** A node that keeps the ledgers 3 to 5. */
function createNode() {
  const metas = new Map<string, Uint8Array>()
  const peers: Record<string, Partial<PeerInfo>> = {}
  const peer = (key: string) =>
    ({ publicKey: key, connected: key in peers, inUnl: unl.includes(key), lcl: null, ...peers[key] }) as PeerInfo
  return {
    peers,
    ledgers: {
      getMeta: async (name: string) => metas.get(name) ?? null,
      putMeta: async (name: string, value: Uint8Array) => void metas.set(name, value),
      tip: () => ({ seq: 5, hash: TIP.hash }),
      tipLink: () => TIP,
      link: async (seq: number) => (seq < 3 ? null : (own[seq - 1] ?? null))
    },
    chain: { agreed: GENESIS.config, isValidator: (key: string) => unl.includes(key) },
    network: {
      peer,
      peers: () => Object.keys(peers).map(peer),
      connected: () => Object.keys(peers),
      requestStream: vi.fn()
    },
    driver: { abstentionEndedBy: null as number | null, isValidator: true, holdProposals: vi.fn() },
    admitted: () => ['guest', A],
    expelled: (): string[] => [],
    signer: { publicKey: 'self' },
    lifecycle: { signal: new AbortController().signal, restart: vi.fn(), watch: vi.fn() },
    log
  }
}

describe('a restored validator', () => {
  async function restore() {
    const node = createNode()
    await node.ledgers.putMeta(RESTORED_META, Buffer.from('["archive"]'))
    const gate = await RestoreGate.open(node)
    const holds = (): unknown => {
      vi.advanceTimersByTime(1000)
      return node.driver.holdProposals.mock.lastCall?.[0]
    }
    return { ...node, gate, holds }
  }

  it('waits until it has the ledgers of each known observer, and for no stranger', async () => {
    const node = await restore()
    const { peers, gate, holds } = node
    peers[A] = { seq: 5, nonVotingReasons: ['journal-lost'] }
    peers.stranger = { seq: 99, nonVotingReasons: [] }
    expect([holds(), gate.awaited]).toEqual([true, ['archive', 'guest']])
    peers.guest = { seq: 2 }
    peers.archive = { seq: 6 }
    expect([holds(), gate.awaited]).toEqual([true, ['archive']])
    node.ledgers.tip = () => ({ seq: 6, hash: '' })
    expect(holds()).toBe(false)
    delete peers.archive
    expect((await RestoreGate.open(node)).awaited).toEqual([])
  })

  it('waits for an expelled observer only while somebody still admits it', async () => {
    const node = { ...createNode(), expelled: () => ['archive', 'guest'] }
    await node.ledgers.putMeta(RESTORED_META, Buffer.from('["archive", "guest"]'))
    expect((await RestoreGate.open(node)).awaited).toEqual(['guest'])
  })

  it('does not wait beside a validator that was not restored', async () => {
    const { peers, holds } = await restore()
    peers[A] = { seq: 9, nonVotingReasons: [] }
    expect(holds()).toBe(false)
  })

  it('that is alone is told of forget-votes only when no later ledger can come', () => {
    const adviceOf = (awaited: string[], active: boolean): string => {
      const status = { abstention: { cause: 'journal-lost' }, tip: TIP.header }
      const node = {
        ...createNode(),
        chain: { agreed: { unl: [A] } },
        engine: { status: { ...status, awaitedObservers: awaited, isCatchingUp: active } }
      }
      return describeOwnAbstention(node as unknown as NodeView).join()
    }
    expect(adviceOf([], false)).toContain('forget-votes')
    expect(adviceOf(['archive'], false) + adviceOf([], true)).not.toContain('forget-votes')
  })

  it('does not wait after forget-votes', async () => {
    const { driver, holds } = await restore()
    driver.abstentionEndedBy = 0
    expect(holds()).toBe(false)
  })
})

describe('a node that meets another chain', () => {
  const later = (parent: Ledger) => makeLedger(parent, { timeMs: TIP.header.timeMs + 1000 + parent.header.seq })
  const encode = (ledger: Ledger, signers = 3) =>
    encodeLedgerRecord(ledger, certify(ledger, SIGNERS.slice(0, signers)), unl)
  const recordOf = (ledger: Ledger, signers?: number) => parseLedgerRecord(encode(ledger, signers))

  it.each([
    ['that it has pruned', 1],
    ['that it keeps', 3],
    ['of its last one', 4]
  ])('is abandoned, also after a restart, by a later ledger with a number %s', async (_, parent) => {
    const node = createNode()
    const theirs = later(at(parent))
    node.peers.stranger = { seq: parent + 1, lcl: theirs.hash }
    node.network.requestStream.mockReturnValue([encode(theirs)])
    await (await ForkWatch.open(node)).poll()
    expect(node.lifecycle.restart).toHaveBeenCalledOnce()
    expect((await ForkWatch.open(node)).isAbandoned).toBe(true)
    node.ledgers.tipLink = () => later(TIP)
    expect((await ForkWatch.open(node)).isAbandoned).toBe(false)
  })

  it('is abandoned by a next ledger with another parent, and by none of its own chain', async () => {
    const watch = await ForkWatch.open(createNode())
    for (const ledger of [at(1), at(4), later(TIP), later(later(TIP))])
      expect(await watch.judge(A, recordOf(ledger))).toBe(false)
    await watch.judge(A, recordOf(later(later(at(4)))))
    expect(watch.isAbandoned).toBe(true)
  })

  it('goes on, and does not blame the peer, if that chain is the older one', async () => {
    const watch = await ForkWatch.open(createNode())
    const older = makeLedger(at(3), { timeMs: at(3).header.timeMs + 1 })
    expect(await watch.judge('archive', recordOf(older))).toBe(true)
    expect([watch.isAbandoned, watch.isForeign('archive')]).toEqual([false, true])
  })

  it('goes on while a quorum is with it, whatever the times', async () => {
    const node = createNode()
    for (const key of [A, B, C]) node.peers[key] = { lcl: TIP.hash }
    const watch = await ForkWatch.open(node)
    await watch.judge('archive', recordOf(later(at(3))))
    expect(watch.isAbandoned).toBe(false)
  })

  it('believes a ledger without a quorum only from most of its validators', async () => {
    const watch = await ForkWatch.open(createNode())
    const unproven = recordOf(later(at(3)), 2)
    expect(await watch.judge('stranger', unproven)).toBe(false)
    for (const key of [A, A, B]) await watch.judge(key, unproven)
    expect(watch.isAbandoned).toBe(false)
    await watch.judge(C, unproven)
    expect(watch.isAbandoned).toBe(true)
  })
})
