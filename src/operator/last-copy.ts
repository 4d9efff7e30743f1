/**
 * Warns before the removal of a validator that has history which no remaining validator has. What a validator does not
 * report counts against the removal: the leaving one may have it, and a remaining one may lack it.
 * The removal is refused if a remaining validator is still fetching that history.
 *
 * The same holds for a backup in which a quick restore has left ledgers, because no node can check it: the leaving
 * validator's may have all that its node awaits, and a remaining validator's counts only once it is imported.
 */

import type { PublicKey } from '../base/model/index.ts'
import { abbreviate } from '../base/util/format.ts'
import { fetchHoldings, type Holdings, holds } from '../engine/peers/holdings.ts'
import { KEPT_MIN, type KeptRange, subtractRanges } from '../storage/ledger/index.ts'
import { LAST_COPY, STILL_FETCHING } from './admin-api/history-words.ts'
import type { NodeView } from './node-view.ts'

/** Nodes with the same `history` prune at different moments, so their oldest ledgers differ by fewer than this. */
const PRUNING_SLACK = KEPT_MIN
/** A healthy validator has executed and checked a ledger within this time. */
const SETTLING_MS = 3000

export interface LastCopies {
  /** No remaining validator has these ledgers. */
  ledgers: KeptRange[]
  /** A remaining validator has these ledgers, but none has their outputs. */
  outputs: KeptRange[]
}

/** @param settled later ledgers do not count, because the validators are still executing and checking them */
export function findLastCopies(leaving: Holdings, remaining: Holdings[], settled: number): LastCopies {
  const from = (first: number) => [{ first, last: Number.MAX_SAFE_INTEGER }]
  const held = subtractRanges(leaving.ledgers, from(settled + 1))
  const ledgers = remaining.reduce((left, other) => subtractRanges(left, other.ledgers), held)
  // Users get no answers or events from before a gap.
  const wholeOf = (other: Holdings) =>
    [other.holes, from(other.checkedUntil + 1)].reduce(subtractRanges, other.ledgers.slice(-1))
  const outputs = [ledgers, leaving.holes, ...remaining.map(wholeOf)].reduce(subtractRanges, held)
  const isExpiring = ({ last }: KeptRange) => leaving.isPruning && last < (held[0]?.first ?? 0) + PRUNING_SLACK
  return { ledgers: ledgers.filter((range) => !isExpiring(range)), outputs }
}

/** Removals that this node has approved already count as made. */
export async function judgeLastCopies(
  node: NodeView,
  key: PublicKey
): Promise<{ notes: string[]; refusal: string | null }> {
  const { ledgers, network, chain, approvals, engine } = node
  const staying = approvals.preview({ kind: 'remove-validator', key }, chain.agreed).unl
  if (!chain.isValidator(key) || staying.includes(key)) return { notes: [], refusal: null }
  const tip = ledgers.tip().seq
  const ask = async (peer: PublicKey) =>
    peer === node.publicKey ? engine.status.holdings : await fetchHoldings(network, peer)
  const [leaving = null, ...answers] = await Promise.all([key, ...staying].map(ask))
  const assume = (first: number): Holdings => ({
    ledgers: [{ first, last: tip }],
    holes: [],
    checkedUntil: 0,
    isPruning: false
  })
  const remaining = staying.flatMap(
    (peer, index) => answers[index] ?? (network.peer(peer).fullHistory ? assume(1) : [])
  )
  const mayHaveAll = network.peer(key).fullHistory || ledgers.history === 'full'
  const held = leaving === null ? assume(mayHaveAll ? 1 : ledgers.first()) : withBackup(leaving)
  const keepsAll = leaving === null ? mayHaveAll : !leaving.isPruning
  // A copy that will be pruned does not replace one that is kept for good.
  const lasting = remaining.filter(({ isPruning }) => !keepsAll || !isPruning)
  const found = findLastCopies(held, lasting, await findSettled(node))
  const parts = [...describe('ledgers', found.ledgers), ...describe('answers and events of ledgers', found.outputs)]
  const needsLeaving = (answer: Holdings | null): boolean => {
    if (answer === null) return leaving !== null && found.ledgers.length > 0
    const { awaitedFrom = 0 } = answer
    if (awaitedFrom === 0) return false
    const next = (answer.ledgers.at(-1)?.first ?? tip) - 1
    const isStranded = next >= awaitedFrom && !remaining.some((other) => holds(other, next))
    if (isStranded && leaving === null) return true
    return [...found.ledgers, ...found.outputs].some(({ last }) => last >= awaitedFrom)
  }
  const fetcher = staying[answers.findIndex(needsLeaving)]
  const fetches =
    fetcher && answers[staying.indexOf(fetcher)] ? 'is still fetching' : 'does not answer, and may still be fetching'
  const holding =
    leaving === null
      ? 'may have the last copy: start that node, unless it is gone for good'
      : `has the last copy${held.hasBackup ? ', perhaps in a backup: give that to `hp-p2p ledger import`, and' : ':'} ${STILL_FETCHING}`
  const refusal =
    fetcher === undefined
      ? null
      : `${abbreviate(fetcher)} ${fetches} old ledgers, of which ${abbreviate(key)} ${holding}`
  if (parts.length === 0) return { notes: [], refusal }
  const othersPrune = lasting.length < remaining.length
  const steps = [
    'Keep its directory, or a `hp-p2p ledger export` of it',
    ...(held.hasBackup ? ['Keep the backup from which it was restored'] : []),
    ...(othersPrune ? ['A validator deletes old ledgers unless its hp.cfg has "history": "full"'] : []),
    ...(found.outputs.length > 0 ? ['Let it run until `hp-p2p status` on the others shows no missing history'] : []),
    ...(found.ledgers.length > 0 && refusal === null
      ? ['A new node gets the old ledgers with `join --history full`']
      : []),
    ...(node.config.network.restrict
      ? [`The removal shuts it out, until you run \`hp-p2p peers admit <dir> ${key}\``]
      : [])
  ]
  const holder = `${abbreviate(key)} ${leaving === null || held.hasBackup ? 'may have' : 'has'} ${parts.join(', and ')}`
  const note = `${LAST_COPY}: ${holder} that no remaining validator is known to ${othersPrune ? 'keep' : 'have'}. ${steps.join('. ')}`
  return { notes: [note], refusal }
}

function withBackup(holdings: Holdings): Holdings {
  const { ledgers, hasBackup, awaitedFrom } = holdings
  const newest = ledgers.at(-1)
  if (!hasBackup || !awaitedFrom || newest === undefined) return holdings
  const all = { first: Math.min(awaitedFrom, newest.first), last: newest.last }
  return { ...holdings, ledgers: [...subtractRanges(ledgers, [all]), all], holes: [] }
}

/** A ledger can be checked only once the next one has agreed on its outputs. */
async function findSettled({ ledgers }: NodeView): Promise<number> {
  return (await ledgers.firstSince(ledgers.tipLink().header.timeMs - SETTLING_MS)) - 2
}

function describe(what: string, ranges: KeptRange[]): string[] {
  return ranges.length === 0 ? [] : [`${what} between ${ranges[0]?.first} and ${ranges.at(-1)?.last}`]
}
