import { expect, it } from 'vitest'
import * as pb from '../../../src/base/codec/pb/sync.ts'
import type { Holdings } from '../../../src/engine/peers/holdings.ts'
import { RequestError } from '../../../src/network/index.ts'
import { findLastCopies, judgeLastCopies } from '../../../src/operator/last-copy.ts'
import { approve } from '../../../src/operator/membership.ts'
import type { KeptRange } from '../../../src/storage/ledger/index.ts'
import { Random } from '../../sim/random.ts'
import { createRig, key, remove, synced, TIP, unlOf } from './operator-rig.ts'

const SEQS = Array.from({ length: 40 }, (_, index) => index + 1)
const has = (ranges: KeptRange[], seq: number) => ranges.some(({ first, last }) => first <= seq && seq <= last)

function drawRanges(random: Random): KeptRange[] {
  const ranges: KeptRange[] = []
  for (let first = random.between(1, 20); first < 50;) {
    const last = first + random.between(0, 15)
    ranges.push({ first, last })
    first = last + random.between(1, 15)
  }
  return ranges
}

it('names exactly what would be gone with the leaving validator', () => {
  for (let seed = 1; seed <= 300; seed++) {
    const random = new Random(seed)
    const draw = (): Holdings => ({
      ledgers: drawRanges(random).slice(0, random.between(1, 3)),
      holes: drawRanges(random),
      checkedUntil: random.between(0, 80),
      isPruning: false
    })
    const [leaving, remaining] = [draw(), Array.from({ length: random.between(0, 3) }, draw)]
    const lossOf = (seq: number) => {
      if (!has(leaving.ledgers, seq) || seq > 35) return null
      const keepers = remaining.filter(({ ledgers }) => has(ledgers, seq))
      if (keepers.length === 0) return 'ledgers'
      const isKept = keepers.some(
        ({ ledgers, holes, checkedUntil }) => has(ledgers.slice(-1), seq) && seq <= checkedUntil && !has(holes, seq)
      )
      return isKept || has(leaving.holes, seq) ? null : 'outputs'
    }
    const found = findLastCopies(leaving, remaining, 35)
    for (const part of ['ledgers', 'outputs'] as const)
      expect(
        SEQS.filter((seq) => has(found[part], seq)),
        `seed ${seed}`
      ).toEqual(SEQS.filter((seq) => lossOf(seq) === part))
  }
})

it('does not warn of the few ledgers that the leaving validator is about to prune', () => {
  const from = (first: number, isPruning = true): Holdings => ({
    ledgers: [{ first, last: 900 }],
    holes: [],
    checkedUntil: 899,
    isPruning
  })
  expect(findLastCopies(from(100), [from(132)], 890)).toEqual({ ledgers: [], outputs: [] })
  expect(findLastCopies(from(100), [from(400)], 890).ledgers).toEqual([{ first: 100, last: 399 }])
  expect(findLastCopies(from(1, false), [from(33)], 890).ledgers).toEqual([{ first: 1, last: 32 }])
})

it('warns if the remaining validators have a full history now, but will prune it', async () => {
  const { node, ledgers } = await createRig({ unl: unlOf(2), peers: synced(1) })
  expect((await judgeLastCopies(node, key(1))).notes).toEqual([])
  ledgers.history = '30d'
  expect((await judgeLastCopies(node, key(1))).notes).toEqual([
    expect.stringMatching(/between 1 and .*"history": "full"/)
  ])
})

const ALL: Holdings = {
  ledgers: [{ first: 1, last: TIP }],
  holes: [],
  checkedUntil: TIP,
  isPruning: false,
  awaitedFrom: 0
}
const RECENT = { ...ALL, ledgers: [{ first: 80, last: TIP }] }
const FETCHING = { ...RECENT, awaitedFrom: 1 }
const RESTORED = { ...FETCHING, hasBackup: true }
const WITHOUT_OUTPUTS = { ...ALL, holes: [{ first: 5, last: 9 }], awaitedFrom: 1 }
const FROM_40 = { ...ALL, ledgers: [{ first: 40, last: TIP }] }

it.each([
  ['the last holder of what another fetches', ALL, FETCHING, RECENT, true],
  ['the last holder of its outputs', ALL, FETCHING, { ...ALL, holes: [{ first: 5, last: 9 }] }, true],
  ['a silent validator that may be the last holder', null, FETCHING, RECENT, true],
  ['the last holder beside a silent validator', ALL, null, RECENT, true],
  ['the last holder of outputs that have not come', ALL, WITHOUT_OUTPUTS, RECENT, true],
  ['a silent validator that may have the outputs', null, WITHOUT_OUTPUTS, RECENT, true],
  ['the one whose backup has the last copy', RESTORED, FETCHING, FETCHING, true],
  ['one of two with a backup, since the other may have less', RESTORED, RESTORED, FETCHING, true],
  ['the one whose backup has the oldest of the awaited ledgers', RESTORED, FETCHING, FROM_40, true],
  ['the one whose backup has the outputs', { ...WITHOUT_OUTPUTS, hasBackup: true }, WITHOUT_OUTPUTS, RECENT, true],
  ['the one with a backup beside a silent validator', RESTORED, null, RECENT, true],
  ['the one with a backup of what nobody fetches', RESTORED, RECENT, RECENT, false],
  ['one with a backup of no more than another has', { ...RESTORED, awaitedFrom: 40 }, FETCHING, FROM_40, false],
  ['one with a backup beside a holder', RESTORED, FETCHING, ALL, false],
  ['one of two silent validators', null, null, RECENT, false],
  ['a silent validator of a network without its first ledgers', null, { ...RECENT, awaitedFrom: 40 }, FROM_40, false],
  ['one of two holders', ALL, FETCHING, ALL, false],
  ['a silent validator beside a holder', null, FETCHING, ALL, false],
  ['the last holder of what nobody fetches', ALL, RECENT, RECENT, false],
  ['the one that fetches', FETCHING, ALL, RECENT, false]
])('judges the removal of %s', async (_, leaving, second, third, isRefused) => {
  const { node, ledgers, network } = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3) })
  ledgers.first = () => 80
  network.request = async (peer) => {
    const holdings = { [key(1)]: leaving, [key(2)]: second, [key(3)]: third }[peer]
    if (!holdings) throw new RequestError('timeout', peer)
    return pb.Holdings.encode(holdings)
  }
  if (isRefused) await expect(approve(node, { wish: remove(1) })).rejects.toThrow('fetching old ledgers')
  expect((await approve(node, { wish: remove(1), force: isRefused })).outcome).toBe('pending')
})
