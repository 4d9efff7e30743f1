/**
 * `ledger.party.collect`: agreement on a set that has the values of at least a quorum of validators.
 *
 * A value travels as JSON text, and votes name it by its hash, so that they stay small. A set is written as one hash
 * for each validator, in the order of their keys: `3f…,,a0…,7c…` lacks the second of four. A validator reports the set
 * that it has heard (`has`), which backs each hash in it.
 *
 * A node may decide on a hash whose value it has never heard, because a faulty author told it another. It cannot ask
 * for the value: the others may have returned, and nobody hears an observer. So each node forwards the decided values
 * (`copy`) before it returns.
 */
import { Agreement, type AgreementOptions } from './agreement.ts'
import { limits, Refusal } from './api.ts'
import { loadBuiltin } from './builtins.ts'
import { isWellFormed } from './exact-json.ts'
import { hasHugeNumber, isTooDeep, parseJson } from './json.ts'

/** The contract's verdict on a validator's value. */
type Accept = (json: string, node: string) => boolean

const MISSING = ''
const HASH_OR_MISSING = /^([0-9a-f]{64})?$/

const isText = (content: unknown): content is string => typeof content === 'string' && isWellFormed(content)
/** Quoting at most doubles JSON text, so this much fits in a message. */
const fits = (json: string): boolean => Buffer.byteLength(json) <= limits.partyValueBytes

/** Says why some node could not forward or parse this value, or returns null. */
function findValueFlaw(json: string): string | null {
  if (!fits(json)) return `has more than ${limits.partyValueBytes} bytes of JSON: collect its hash, or split it`
  if (isTooDeep(json)) return 'is nested too deeply'
  if (parseJson(json) === undefined) return 'is not JSON'
  return hasHugeNumber(json) ? 'has a number that is too large' : null
}

const isValue = (json: unknown): json is string => isText(json) && findValueFlaw(json) === null

/** Checks a recorded set as the validators had to. `findObjection` says why the contract rejects a value, or returns null. */
export function checkRecordedSet(
  set: unknown,
  unl: readonly string[],
  findObjection: (json: string, node: string) => string | null
): (string | null)[] {
  const isSet = Array.isArray(set) && set.length === unl.length && set.every((json) => json === null || isValue(json))
  if (!isSet || 3 * set.filter((json) => json !== null).length <= 2 * unl.length)
    throw new Refusal('party.collect: the record lacks the values of a quorum')
  for (const [at, node] of unl.entries()) {
    const objection = set[at] === null ? null : findObjection(set[at], node)
    if (objection !== null) throw new Refusal(`party.collect: accept ${objection} for the recorded value of ${node}`)
  }
  return set
}

/** The result has each value's JSON text, by validator. */
export class Collect extends Agreement<string, Record<string, string>> {
  /** Longer than a median's, because a value that misses this pause is missing from the result. */
  protected readonly firstPause = 2.5
  readonly #accept: Accept
  /** The hashes of each validator's latest report. */
  readonly #reports = new Map<string, string[]>()
  /** The values that were heard or forwarded, by hash. */
  readonly #texts = new Map<string, string>()
  readonly #copyCounts = new Map<string, number>()
  #hasForwarded = false

  constructor(json: string, options: AgreementOptions, accept: Accept) {
    const flaw = findValueFlaw(json)
    if (flaw !== null) throw new Refusal(`the value to collect ${flaw}`)
    super(json, options)
    this.#accept = accept
  }

  protected parseValue(json: unknown, node: string): string | null {
    return isValue(json) && this.#accept(json, node) ? this.#keep(json) : null
  }

  protected parseChoice(set: unknown): string | undefined {
    if (typeof set !== 'string') return undefined
    const hashes = set.split(',')
    if (hashes.length !== this.options.unl.length || !hashes.every((hash) => HASH_OR_MISSING.test(hash)))
      return undefined
    return hashes.filter((hash) => hash !== MISSING).length >= this.quorum ? set : undefined
  }

  protected takeOther(node: string, kind: unknown, content: unknown): void {
    if (kind === 'has') {
      const set = this.parseChoice(content)
      if (set !== undefined) this.#reports.set(node, set.split(','))
    } else if (kind === 'copy' && Array.isArray(content)) {
      const count = (this.#copyCounts.get(node) ?? 0) + content.length
      this.#copyCounts.set(node, count)
      // Hashing a flood of copies would use up the request's budget.
      if (count > this.options.unl.length) return
      for (const json of content.filter(isText)) this.#keep(json)
    }
  }

  protected ownChoice(): string {
    return this.#ownHashes.join()
  }

  protected report(): void {
    this.say('has', 0, this.ownChoice())
  }

  protected commonChoice(): string | undefined {
    const common = this.#ownHashes.map((hash, at) => (this.#countReports(hash, at) >= this.quorum ? hash : MISSING))
    return this.parseChoice(common.join())
  }

  protected isBacked(set: string, least: number): boolean {
    return set.split(',').every((hash, at) => hash === MISSING || this.#countReports(hash, at) >= least)
  }

  protected conclude(set: string): Record<string, string> | undefined {
    const { unl, self } = this.options
    const hashes = set.split(',')
    const known = hashes.flatMap((hash, at) => {
      const json = this.#texts.get(hash)
      return json === undefined ? [] : [[unl[at], json] as const]
    })
    // Nobody hears an observer, and its copies would only count against its limit.
    if (unl.includes(self)) this.#forwardOnce(known.filter(([node]) => node !== self).map(([, json]) => json))
    return hashes.every((hash) => hash === MISSING || this.#texts.has(hash)) ? Object.fromEntries(known) : undefined
  }

  #forwardOnce(values: string[]): void {
    if (this.#hasForwarded) return
    this.#hasForwarded = true
    const batches = fits(values.join('')) ? [values] : values.map((json) => [json])
    for (const batch of batches) this.options.say(['copy', 0, batch])
  }

  /** Stores a value, and returns its hash. */
  #keep(json: string): string {
    const hash = loadBuiltin('node:crypto').createHash('sha256').update(json).digest('hex')
    this.#texts.set(hash, json)
    return hash
  }

  get #ownHashes(): string[] {
    return this.options.unl.map((node) => this.values.get(node) ?? MISSING)
  }

  /** How many validators have reported this hash for the validator with the index `at`. */
  #countReports(hash: string, at: number): number {
    return [...this.#reports.values()].filter((hashes) => hashes[at] === hash).length
  }
}
