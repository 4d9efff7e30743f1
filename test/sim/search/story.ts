import type { Hash, PublicKey } from '../../../src/base/model/index.ts'
import type { Clock } from '../clock.ts'
import type { Cast } from './attacker.ts'
import { VARIANTS } from './moves.ts'
import { idOfProposal, type Message, placeOf, type Validator } from './validator.ts'

/** Tells a game in words. Honest validators are H0, H1 ..., Byzantine ones Z0, Z1 ..., and ledgers L1, L2 ... */
export class Story {
  readonly #cast: Cast
  readonly #clock: Clock
  readonly #tell: (line: string) => void
  readonly #ledgers: Hash[] = []
  #seq = 0

  constructor(cast: Cast, clock: Clock, tell: (line: string) => void) {
    this.#cast = cast
    this.#clock = clock
    this.#tell = tell
  }

  note(text: string): void {
    this.#tell(`${this.#clock.nowMs.toFixed(0).padStart(8)} ms  ${text}`)
  }

  began(seq: number, round: number, honest: readonly Validator[]): void {
    this.#seq = seq
    const { unl } = this.#cast.config
    const led = round === 0 ? '' : `, coordinator ${this.#who(unl[(seq + round) % unl.length]!)}`
    const bound = honest.flatMap(({ key, lock }) => {
      if (lock?.ledger.header.seq !== seq) return []
      const how = lock.prevotes === null ? 'pledged to' : `locked in ${lock.round} on`
      return [`; ${this.#who(key)} ${how} ${this.#what(lock.ledger.hash)}`]
    })
    this.#tell(`seq ${seq}, round ${round}${led}${bound.join('')}`)
  }

  /** @param to the only recipient of a Byzantine message */
  said(message: Message, to?: PublicKey): void {
    const { validator, seq } = placeOf(message)
    const from = this.#who(validator)
    const of = seq === this.#seq ? '' : ` (seq ${seq})`
    this.note(`${to === undefined ? from : `  ${from} to ${this.#who(to)}`}: ${this.#describe(message)}${of}`)
  }

  held(kind: string, from: PublicKey, to: PublicKey, ms: number): void {
    const fate = Number.isFinite(ms) ? `held for up to ${ms} ms` : 'lost'
    this.note(`  a ${kind} of ${this.#who(from)} for ${this.#who(to)} is ${fate}`)
  }

  restarted(key: PublicKey): void {
    this.note(`${this.#who(key)} restarts`)
  }

  closed(key: PublicKey, hash: Hash): void {
    this.note(`${this.#who(key)} closes ${this.#what(hash)}`)
  }

  #describe(message: Message): string {
    if (message.type === 'proposal') {
      const { validator, seq, hash, slow = [] } = message.proposal
      const variant = [...Array(VARIANTS).keys()].find((each) => idOfProposal(validator, seq, each) === hash)
      return `proposal${"'".repeat(variant ?? 0)}${slow.map((key) => `, ${this.#who(key)} is slow`).join('')}`
    }
    if (message.type === 'vote') {
      const { kind, hash, round } = message.vote
      return `${kind} ${this.#what(hash)} in ${round}`
    }
    const { hash, round, prevotes } = message.candidate
    return `candidate ${this.#what(hash)} in ${round}${prevotes ? `, with the prevotes of ${prevotes.round}` : ''}`
  }

  #who(key: PublicKey): string {
    return `${this.#cast.byzantine.includes(key) ? 'Z' : 'H'}${this.#cast.config.unl.indexOf(key)}`
  }

  #what(hash: Hash | null): string {
    if (hash === null) return 'nil'
    return `L${this.#ledgers.indexOf(hash) + 1 || this.#ledgers.push(hash)}`
  }
}
