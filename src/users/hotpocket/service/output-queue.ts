/**
 * Holds the outputs for HotPocket 0.6 clients until the next ledger has closed and 80 % of the validators have signed
 * them. It then sends them in ledger order, each with its Merkle path and the signatures.
 *
 * An output is sent with fewer signatures if no more can be expected, if three seconds have passed, or if the queue is
 * full. Clients that check proofs drop such an output, so the operator is warned.
 */

import type { Logger } from 'pino'
import { LIMITS, splitOutput } from '../../../base/codec/index.ts'
import { type Signer, verifySignature } from '../../../base/crypto/index.ts'
import type { Hash, PublicKey, UserOutput } from '../../../base/model/index.ts'
import type { AgreedChain } from '../../../engine/api/engine.ts'
import type { Audience } from '../audience.ts'
import { Content, hashBytes, keyBytes } from '../values.ts'
import type { OutputTree } from './output-tree.ts'
import type { SignatureExchange } from './signature-exchange.ts'
import { KEPT_LEDGERS } from './wire.ts'

/** Clients that check proofs want signatures from this share of the UNL. */
const NEEDED_PERCENT = 80
/** An agreed output waits this long for the signature of a reachable validator. */
export const SIGNATURE_WAIT_MS = 3000
const WARN_EVERY_MS = 60_000

export interface OutputQueueOptions {
  signer: Signer
  chain: Pick<AgreedChain, 'agreed'>
  audience: Pick<Audience, 'send' | 'has'>
  exchange: Pick<SignatureExchange, 'feedOf'>
  log: Logger
}

interface Entry {
  seq: number
  outputs: UserOutput[]
  bytes: number
  tree: OutputTree
  /** The hash of ledger `seq` + 1, which the message names; null until that ledger has closed. */
  agreedIn: Hash | null
  timer?: NodeJS.Timeout
  /** The signatures checked so far; null for a wrong one. */
  checked: Map<PublicKey, Uint8Array | null>
  afterwards: (() => void)[]
}

export class OutputQueue {
  readonly #options: OutputQueueOptions
  readonly #entries: Entry[] = []
  #bytes = 0
  /** The newest ledger whose wait ran out. A validator is not awaited again until it has come that far. */
  #overdueSeq = 0
  #warnedMs = Number.NEGATIVE_INFINITY

  constructor(options: OutputQueueOptions) {
    this.#options = options
  }

  get isEmpty(): boolean {
    return this.#entries.length === 0
  }

  add(seq: number, outputs: UserOutput[], tree: OutputTree): void {
    const bytes = outputs.reduce((sum, { content }) => sum + content.length, 0)
    const place = this.#entries.findLastIndex((entry) => entry.seq < seq) + 1
    this.#entries.splice(place, 0, { seq, outputs, bytes, tree, agreedIn: null, checked: new Map(), afterwards: [] })
    this.#bytes += bytes
  }

  /** The ledger with this hash has agreed on the outputs of ledger `seq`. */
  agreed(seq: number, hash: Hash): void {
    const entry = this.#entries.find((each) => each.seq === seq)
    if (entry?.agreedIn !== null) return
    entry.agreedIn = hash
    entry.timer = setTimeout(() => {
      this.#overdueSeq = Math.max(this.#overdueSeq, seq)
      this.sendReady()
    }, SIGNATURE_WAIT_MS)
    this.sendReady()
  }

  /** Calls `action` once everything that is queued now has been sent. */
  after(action: () => void): void {
    const last = this.#entries.at(-1)
    if (last === undefined) action()
    else last.afterwards.push(action)
  }

  sendReady(): void {
    for (let entry = this.#entries[0]; entry?.agreedIn; entry = this.#entries[0]) {
      const isFull = this.#entries.length > KEPT_LEDGERS / 2 || this.#bytes > LIMITS.outputBytesPerLedger
      const { signatures, isProven, mayGrow } = this.#collect(entry)
      if (!isProven && mayGrow && !isFull) return
      if (!isProven) this.#warn(entry.seq, signatures.length)
      clearTimeout(entry.timer)
      this.#entries.shift()
      this.#bytes -= entry.bytes
      this.#send(entry, entry.agreedIn, signatures)
    }
  }

  /** Sends the agreed outputs with the signatures that they have. */
  stop(): void {
    this.#overdueSeq = Number.POSITIVE_INFINITY
    this.sendReady()
    for (const { timer } of this.#entries.splice(0)) clearTimeout(timer)
  }

  #collect({ seq, tree, checked }: Entry): {
    signatures: [PublicKey, Uint8Array][]
    isProven: boolean
    mayGrow: boolean
  } {
    const { signer, chain, exchange } = this.#options
    const { unl } = chain.agreed
    const signatures: [PublicKey, Uint8Array][] = []
    let mayGrow = false
    for (const validator of unl) {
      if (!checked.has(validator)) {
        const feed = exchange.feedOf(validator)
        const given = feed?.signatureOf(seq)
        if (validator === signer.publicKey) checked.set(validator, signer.sign(tree.root))
        else if (given) checked.set(validator, verifySignature(validator, tree.root, given) ? given : null)
        else mayGrow ||= feed?.isLive === true && feed.newest >= this.#overdueSeq && feed.newest < seq
      }
      const signature = checked.get(validator)
      if (signature) signatures.push([validator, signature])
      if (100 * signatures.length >= NEEDED_PERCENT * unl.length) return { signatures, isProven: true, mayGrow }
    }
    return { signatures, isProven: false, mayGrow }
  }

  #send({ seq, outputs, tree, afterwards }: Entry, agreedIn: Hash, signatures: [PublicKey, Uint8Array][]): void {
    const { audience, chain } = this.#options
    const pairs = signatures.map(([validator, signature]) => [keyBytes(validator), signature])
    for (const { user, content } of outputs) {
      if (!audience.has(user)) continue
      const { hash, path } = tree.proofOf(user)
      audience.send(user, {
        type: 'contract_output',
        ledger_seq_no: seq + 1,
        ledger_hash: hashBytes(agreedIn),
        outputs: splitOutput(content, chain.agreed).map((message) => new Content(message)),
        output_hash: hash,
        hash_tree: path,
        unl_sig: pairs
      })
    }
    for (const action of afterwards) action()
  }

  #warn(seq: number, count: number): void {
    if (performance.now() - this.#warnedMs < WARN_EVERY_MS) return
    this.#warnedMs = performance.now()
    const { chain, log } = this.#options
    log.warn(
      `outputs of ledger ${seq} are signed by only ${count} of ${chain.agreed.unl.length} validators: clients with trustedServerKeys drop outputs until ${NEEDED_PERCENT} % are in touch and up to date`
    )
  }
}
