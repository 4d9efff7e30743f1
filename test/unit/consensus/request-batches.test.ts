import { describe, expect, it } from 'vitest'
import { REQUEST_BATCH } from '../../../src/base/codec/index.ts'
import type { ConsensusConfig, Ledger, LedgerInput } from '../../../src/base/model/index.ts'
import { wireNeededBy } from '../../../src/base/model/wire-needs.ts'
import { closeLedger, type LedgerTip, nextTip } from '../../../src/consensus/close-ledger.ts'
import {
  coversExpiry,
  DEDUP_LIMITS,
  type DedupLog,
  dedupLogAt,
  extendDedupLog,
  findTaken,
  isCrowded,
  knowsLiveBatches,
  recordsOf
} from '../../../src/consensus/dedup-log.ts'
import type { BatchInput } from '../../../src/consensus/request-batches.ts'
import { hashOf, makeConfig, makeProposal, TIP, typesOf, Validator } from './helpers.ts'

const CONFIG = makeConfig(4)
const LIFE = REQUEST_BATCH.lifeMs

/** The core checks no signature. */
function batch(name: string, parts: Partial<BatchInput['batch']> & { user?: string } = {}): BatchInput {
  const { user = name, ...rest } = parts
  const facts = { signature: new Uint8Array(64), networkId: TIP.networkId, expiryMs: 5000, nonce: '0', requests: 1 }
  return {
    kind: 'batch',
    user: hashOf(user),
    id: hashOf(name),
    content: new Uint8Array(0),
    untilSeq: 0,
    batch: { ...facts, ...rest }
  }
}

function close(tip: LedgerTip, timeMs: number, lists: LedgerInput[][], config: ConsensusConfig = CONFIG): Ledger {
  const proposals = config.unl.map((key, at) => ({ ...makeProposal(key, { tip, timeMs }), inputs: lists[at] ?? [] }))
  return closeLedger(tip, proposals, config)
}

const advance = (tip: LedgerTip, timeMs: number, ...inputs: LedgerInput[]) => nextTip(tip, close(tip, timeMs, [inputs]))
const idsOf = (inputs: readonly LedgerInput[]) => inputs.map(({ id }) => id)

describe('a ledger', () => {
  it.each([
    [1999, 0],
    [2000, 1],
    [2000 + LIFE, 1],
    [2001 + LIFE, 0]
  ])('at 2000 takes a batch that expires at %i %i times', (expiryMs, times) => {
    const input = batch('a', { expiryMs })
    expect(close(TIP, 2000, [[input, input], [input]]).inputs).toHaveLength(times)
  })

  it('takes no batch again up to its last millisecond, and none of another network', () => {
    const tip = advance(advance(TIP, 2000, batch('a')), 4999)
    const inputs = [batch('a'), batch('b'), batch('c', { networkId: hashOf('other') })]
    expect(idsOf(close(tip, 5000, [inputs]).inputs)).toEqual([hashOf('b')])
  })

  it('takes one of the batches with a claim, and no later ledger takes another', () => {
    const [first, second, third] = ['1', '2', '3'].map((name) => batch(name, { user: 'u', claim: hashOf('claim') }))
    const ledger = close(TIP, 2000, [[first!, second!], [third!], [second!]])
    expect(ledger.inputs).toHaveLength(1)
    expect(close(nextTip(TIP, ledger), 5000, [[first!, second!, third!]]).inputs).toEqual([])
  })

  it("runs a user's batches by nonce after the other inputs, however they came", () => {
    const [first, second, third] = ['1', '2', '3'].map((nonce) => batch(nonce, { user: 'u', nonce }))
    const unsigned = {
      kind: 'unsigned' as const,
      user: hashOf('u'),
      id: hashOf('plain'),
      content: new Uint8Array(1),
      untilSeq: 0
    }
    const lists = [[third!, { ...first!, untilSeq: 20 }, unsigned], [second!]]
    expect(close(TIP, 2000, lists).inputs).toEqual([unsigned, first, second, third])
    expect(close(TIP, 2000, lists, { ...CONFIG, signedOnly: true }).inputs).toEqual([first, second, third])
  })

  it('lets no batch overtake one of its user that is not valid yet', () => {
    const long = batch('long', { user: 'u', nonce: '1', expiryMs: 2001 + LIFE })
    const [short, other] = [batch('short', { user: 'u', nonce: '2' }), batch('other')]
    expect(close(TIP, 2000, [[long, short, other]]).inputs).toEqual([other])
    expect(close(TIP, 2001, [[long, short]]).inputs).toEqual([long, short])
    // One validator cannot hold back what another proposes.
    expect(close(TIP, 2000, [[long], [short]]).inputs).toEqual([short])
  })

  it('counts each request against the limits of a user and of the ledger', () => {
    const own = ['1', '2', '3', '4', '5'].map((nonce) => batch(nonce, { user: 'u', nonce, requests: 1024 }))
    expect(close(TIP, 2000, [own]).inputs).toEqual(own.slice(0, 4))
    const many = Array.from({ length: 70 }, (_, index) => batch(`${index}`, { requests: 1000 }))
    const ledger = close(TIP, 2000, [many])
    expect(ledger.inputs).toHaveLength(65)
    // What did not fit is not remembered as taken.
    expect(close(nextTip(TIP, ledger), 2001, [many]).inputs).toHaveLength(5)
  })

  it('has no link before the first batch, and keeps the last one afterwards', () => {
    expect(close(TIP, 2000, []).header).not.toHaveProperty('taken')
    const tip = advance(TIP, 2000, batch('a'))
    expect(close(tip, 10 * LIFE, []).header.taken).toEqual({ hash: tip.taken.link?.hash, untilMs: 5000 })
  })
})

describe('the deduplication log', () => {
  const long = batch('long', { expiryMs: 2000 + LIFE })
  let tip = advance(TIP, 2000, long)
  for (let count = 1; count < 100; count++) tip = advance(tip, 2000 + count, batch(`${count}`))
  const records = [...recordsOf(tip.taken)]
  const bare = dedupLogAt(tip.taken.link)

  it('finds each batch in few segments', () => {
    expect(records.map(({ ids }) => findTaken(tip.taken, ids[0]!))).toEqual(records.map(({ seq }) => seq))
    expect(records).toHaveLength(100)
    expect(tip.taken.segments.length).toBeLessThan(8)
  })

  it('is rebuilt from the link and the records, and from no others', () => {
    const knows = (taken: DedupLog) => knowsLiveBatches({ taken, timeMs: 10_000 })
    const emptied = records.with(99, { ...records[99]!, ids: [hashOf('other')] })
    expect([emptied, records.slice(1), records.slice(0, 99)].map((some) => knows(extendDedupLog(bare, some)))).toEqual([
      false,
      false,
      false
    ])
    const pieced = extendDedupLog(extendDedupLog(bare, records.slice(0, 30)), records)
    expect(knows(pieced)).toBe(true)
    expect([...recordsOf(pieced)]).toEqual(records)
  })

  it('needs no record once all batches have expired', () => {
    expect(knowsLiveBatches({ taken: bare, timeMs: 1999 + LIFE })).toBe(false)
    expect(knowsLiveBatches({ taken: bare, timeMs: 2000 + LIFE })).toBe(true)
  })

  it('keeps expired batches for a while, and then does not claim to know them', () => {
    const lastMs = long.batch.expiryMs + DEDUP_LIMITS.keptMs
    expect(findTaken(advance(tip, lastMs).taken, long.id)).toBe(7)
    const { taken } = advance(tip, lastMs + 1)
    expect(taken.segments).toEqual([])
    expect([0, 1].map((ms) => coversExpiry(taken, long.batch.expiryMs + ms))).toEqual([false, true])
  })
})

describe('a crowded log', () => {
  /** Only the sizes of its segments count here. */
  function crowd(untilMs: number, size: number): DedupLog['segments'][number] {
    const seqs = Object.defineProperty(new Map<string, number>(), 'size', { value: size })
    return { records: [{ seq: 1, untilMs, ids: new Array(size) }], seqs }
  }
  const segments = [crowd(3000, 1), crowd(9000, DEDUP_LIMITS.crowdedIds - 1)]
  const tip = { ...TIP, timeMs: 2000, taken: { link: undefined, segments } }
  const flood = Array.from({ length: 50 }, (_, index) => batch(`flood ${index}`))

  it('counts only live records', () => {
    expect([3000, 3001].map((timeMs) => isCrowded(tip.taken, timeMs))).toEqual([true, false])
  })

  it('grows by one id for each millisecond, which own and forwards of all validators share', () => {
    const [forwarded, other] = [{ ...batch('forwarded'), untilSeq: 20 }, batch('other')]
    const ids = idsOf(close(tip, 2004, [[...flood, forwarded], [other]]).inputs)
    expect(ids.sort()).toEqual(idsOf([flood[0]!, flood[1]!, forwarded, other]).sort())
    expect(close(tip, 3001, [flood]).inputs).toHaveLength(50)
  })
})

describe('a validator', () => {
  const tip = advance(TIP, 2000, batch('a'))
  const proposals = CONFIG.unl.map((key) => ({ ...makeProposal(key, { tip }), inputs: [batch('a'), batch('b')] }))
  const events = proposals.map((proposal) => ({ type: 'proposal' as const, proposal }))

  it('that lacks live records votes on batches only once it has them, and then as the others do', () => {
    const validator = new Validator(4, { tip: { ...tip, taken: dedupLogAt(tip.taken.link) } })
    validator.apply(...events)
    expect(validator.votes()).toEqual([])
    validator.apply({ type: 'taken-records', records: [...recordsOf(tip.taken)] }, ...events)
    expect(validator.votes()).toEqual([`0 prevote ${closeLedger(tip, proposals, CONFIG).hash}`])
  })

  it('ignores proposals with batches before wire version 6', () => {
    const validator = new Validator(4, { tip, wireOf: () => 5 })
    validator.apply(...events)
    expect(validator.votes()).toEqual([])
  })

  it('needs wire version 7 for a proposal with an idempotent batch', () => {
    const inputs = [batch('idempotent', { claim: hashOf('claim') })]
    expect(wireNeededBy({ ...proposals[0]!, slow: [], inputs })).toBe(7)
  })

  it('attests the result of a ledger with batches, and closes no further ledger for it', () => {
    const validator = new Validator(4, { tip })
    validator.timer('min-pace')
    validator.apply({ type: 'executed', seq: tip.seq, result: proposals[0]!.result })
    expect(typesOf(validator.effects).filter((type) => type !== 'timer')).toEqual(['attest'])
  })
})
