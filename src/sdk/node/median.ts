/**
 * `ledger.party.median`: agreement on a number that lies between the honest validators' numbers.
 *
 * A validator reports the range (`low`, `high`) that is left of its numbers without as many at each end as there may be
 * faulty validators. So an honest range lies between honest numbers, and backs any number within it.
 */
import { Agreement } from './agreement.ts'
import { Refusal } from './api.ts'

const middleOf = (sorted: number[]): number | undefined => sorted[(sorted.length - 1) >> 1]

export function checkRecordedNumber(entry: unknown): number {
  if (!Number.isFinite(entry)) throw new Refusal('party.median: the record has no number')
  return entry as number
}

export class Median extends Agreement<number, number> {
  protected readonly firstPause = 1
  /** The ends of each validator's latest range. */
  readonly #ends = { low: new Map<string, number>(), high: new Map<string, number>() }

  protected parseValue(content: unknown): number | null | undefined {
    return content === null ? null : this.parseChoice(content)
  }

  protected parseChoice(content: unknown): number | undefined {
    // Adding 0 turns -0 into 0.
    return Number.isFinite(content) ? (content as number) + 0 : undefined
  }

  protected takeOther(node: string, kind: unknown, content: unknown): void {
    const end = this.parseChoice(content)
    if ((kind === 'low' || kind === 'high') && end !== undefined) this.#ends[kind].set(node, end)
  }

  protected ownChoice(): number | undefined {
    return middleOf(this.#sorted)
  }

  protected report(): void {
    this.say('low', 0, this.#sorted.at(this.faulty))
    this.say('high', 0, this.#sorted.at(-1 - this.faulty))
  }

  protected commonChoice(): number | undefined {
    return middleOf(this.#sorted.filter((number) => this.isBacked(number, this.quorum)))
  }

  protected isBacked(number: number, least: number): boolean {
    const { low, high } = this.#ends
    const covers = (node: string) => (low.get(node) ?? Number.NaN) <= number && number <= (high.get(node) ?? Number.NaN)
    return this.options.unl.filter(covers).length >= least
  }

  protected conclude(number: number): number {
    return number
  }

  get #sorted(): number[] {
    return [...this.values.values()].sort((a, b) => a - b)
  }
}
