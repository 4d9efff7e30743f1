/** Decides when a contender's warm-up is over. One rule holds for all, so that none is measured while it still speeds up. */
import { figureOf, type Quotient } from './statistics.js'

/** Shorter spans would hide a rate that doubles in 20 s behind the noise of single turns. */
const SPAN_SECONDS = 4
/** A rate is steady once two spans in a row are no more than so much faster than the one before. One could be a stall. */
const GAIN_MAX = 1.05

/** How a contender's warm-up has ended. */
export interface Warmth {
  seconds: number
  /** Otherwise the cap has ended it. */
  isSteady: boolean
}

/** Takes the last turns that fill a span off `turns`. @returns their rate, or nothing if they are too few */
function popSpan(turns: Quotient[]): number | undefined {
  let seconds = 0
  const first = turns.findLastIndex(({ per }) => {
    seconds += per
    return seconds >= SPAN_SECONDS
  })
  return first < 0 ? undefined : figureOf(turns.splice(first))
}

/** @param turns answers per seconds, the oldest first */
export function warmthOf(turns: readonly Quotient[]): Warmth {
  const left = [...turns]
  const [last = 0, middle = 0, first] = [popSpan(left), popSpan(left), popSpan(left)]
  return {
    seconds: turns.reduce((total, { per }) => total + per, 0),
    isSteady: first !== undefined && middle <= GAIN_MAX * first && last <= GAIN_MAX * middle
  }
}

/**
 * Gives turns to each group until all its members are steady in the same round, or at the cap. Builds that are
 * compared belong in one group: chance would otherwise warm one of them for longer, which would pass for a gain.
 *
 * @param takeTurn resolves with the turn's answers per seconds
 */
export async function warmUp<T>(
  groups: readonly (readonly T[])[],
  takeTurn: (member: T, round: number) => Promise<Quotient>,
  capSeconds: number
): Promise<Map<T, Warmth>> {
  const turns = new Map(groups.flat().map((member) => [member, [] as Quotient[]]))
  const isOver = (member: T): boolean => {
    const { seconds, isSteady } = warmthOf(turns.get(member) ?? [])
    return isSteady || seconds >= capSeconds
  }
  for (let round = 0; ; round++) {
    const cold = groups.filter((group) => !group.every(isOver)).flat()
    if (cold.length === 0) return new Map([...turns].map(([member, own]) => [member, warmthOf(own)]))
    for (const member of cold) turns.get(member)?.push(await takeTurn(member, round))
  }
}
