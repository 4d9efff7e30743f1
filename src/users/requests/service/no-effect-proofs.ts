/**
 * Proves to a client that its batch had no effect and never will, so that it can safely send a new one. A single node
 * could lie about that, and run the batch later. This node therefore asks the validators to sign that statement, the
 * `Claim`, and each checks it against its own ledgers. The proof needs more signatures than there can be Byzantine
 * validators. In JSON it is called `verdict`.
 *
 * The same request, with a reserved id, has a quorum confirm the current time for clients whose clock is behind. This
 * file has both sides: it gathers signatures, and signs for peers. See protocols/outcomes.md.
 */

import type { Logger } from 'pino'
import { openBatch } from '../../../base/codec/index.ts'
import { type Signer, verifySignature } from '../../../base/crypto/index.ts'
import type { Hash, PublicKey } from '../../../base/model/index.ts'
import {
  CLAIM_BYTES,
  CLOCK_ID,
  type Claim,
  decodeClaim,
  encodeClaim,
  signedBytesOf,
  type TimeProof
} from '../../../base/model/no-effect-proof.ts'
import { toAbortSignal } from '../../../base/util/light-signal.ts'
import { addressGroupOf } from '../../../base/util/rates/address.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import { quorumOf, safeFaults } from '../../../consensus/quorum.ts'
import type { AgreedChain } from '../../../engine/api/engine.ts'
import type { EngineStatus } from '../../../engine/api/status.ts'
import { type Network, RequestError } from '../../../network/index.ts'
import type { NotExecuted, Outcome, Submission } from '../types.ts'
import type { LedgerProofs } from './ledger-proofs.ts'
import type { Outcomes } from './outcomes.ts'

const SERVICE = 'no-effect'
const SIGNATURE_BYTES = 64
const NOTHING = new Uint8Array(0)

export const NO_EFFECT_PROOF_LIMITS = {
  /** How many proofs a node gathers concurrently, in all and for one client address. */
  atOnce: 8,
  ofOrigin: 2,
  /** A validator may be a moment behind the node that asks. */
  waitMs: 3000,
  pollMs: 50,
  askMs: 5000,
  /** All users share one proof of the time for this long, so they cannot make a node ask more often. */
  timeProofMs: 1000
}

export interface NoEffectProofsOptions {
  outcomes: Pick<Outcomes, 'inquire'>
  proofs: Pick<LedgerProofs, 'proveValidators'>
  networkId: Hash
  signer: Pick<Signer, 'publicKey' | 'sign'>
  chain: Pick<AgreedChain, 'agreed'>
  network: Pick<Network, 'handle' | 'request'>
  engine: { status: Pick<EngineStatus, 'connectedValidators'> }
  log: Logger
}

const busy = (reason: string, { seq }: NotExecuted): Outcome => ({
  status: 'unknown',
  code: 'busy',
  reason: `${reason}: ask again soon`,
  ...(seq !== undefined && { seq })
})

export class NoEffectProofs {
  readonly #options: NoEffectProofsOptions
  /** The client address of each proof that is being gathered. */
  readonly #gathering: string[] = []
  #time: { proof: Promise<TimeProof | null>; untilMs: number } | null = null

  constructor(options: NoEffectProofsOptions) {
    this.#options = options
  }

  async serve(): Promise<void> {
    const sizes = { maxRequestBytes: CLAIM_BYTES, maxResponseBytes: SIGNATURE_BYTES }
    const parallel = { perPeer: NO_EFFECT_PROOF_LIMITS.atOnce, observers: 64 }
    await this.#options.network.handle(SERVICE, 1, { ...sizes, parallel }, async (request, from, signal) => {
      const claim = decodeClaim(request)
      if (claim === null) throw new RequestError('refused', 'the request is not a claim about a batch')
      return await this.#sign(claim, from, signal)
    })
  }

  /** Returns the outcome with its proof, or without one if too few validators sign. */
  async addTo(outcome: NotExecuted, submission: Submission): Promise<Outcome> {
    const origin = addressGroupOf(submission.origin)
    const own = this.#gathering.filter((other) => other === origin).length
    if (own >= NO_EFFECT_PROOF_LIMITS.ofOrigin || this.#gathering.length >= NO_EFFECT_PROOF_LIMITS.atOnce)
      return busy('this node is busy asking the validators about other requests', outcome)
    this.#gathering.push(origin)
    try {
      return await this.#addProof(outcome, submission)
    } catch (error) {
      if (!submission.signal.aborted) this.#options.log.warn(`no verdict can be made: ${messageOf(error)}`)
      return outcome
    } finally {
      this.#gathering.splice(this.#gathering.indexOf(origin), 1)
    }
  }

  /** Gives null if too few validators confirm this node's clock. */
  proveTime(): Promise<TimeProof | null> {
    if (this.#time !== null && performance.now() < this.#time.untilMs) return this.#time.proof
    const proof = this.#gatherTime().catch((error: unknown) => {
      this.#options.log.warn(`the time cannot be proven: ${messageOf(error)}`)
      return null
    })
    const time = { proof, untilMs: Number.POSITIVE_INFINITY }
    this.#time = time
    return proof.finally(() => {
      time.untilMs = performance.now() + NO_EFFECT_PROOF_LIMITS.timeProofMs
    })
  }

  async #gatherTime(): Promise<TimeProof | null> {
    const config = this.#options.chain.agreed
    const { unl, threshold, recoveredAt = 0 } = config
    const quorum = quorumOf(unl.length, threshold)
    const lineage = await this.#options.proofs.proveValidators(config)
    const timeMs = Date.now()
    const asker = { origin: '', signal: new AbortController().signal }
    const signed = await this.#gather({ id: CLOCK_ID, expiryMs: timeMs, recoveredAt }, unl, quorum, asker)
    if (signed.size < quorum) return null
    return { timeMs, verdict: { ...lineage, signatures: unl.map((key) => signed.get(key) ?? '') } }
  }

  async #addProof(outcome: NotExecuted, submission: Submission): Promise<Outcome> {
    const { chain, proofs } = this.#options
    const { id, batch } = openBatch(submission.user, submission.content, submission.signature)
    const config = chain.agreed
    const { unl, threshold, recoveredAt = 0 } = config
    const quorum = quorumOf(unl.length, threshold)
    const lineage = await proofs.proveValidators(config)
    const asker = { origin: submission.origin, signal: toAbortSignal(submission.signal) }
    const signed = await this.#gather({ id, expiryMs: batch.expiryMs, recoveredAt }, unl, quorum, asker)
    if (signed.size <= Math.max(0, safeFaults(unl.length, quorum))) return outcome
    return { ...outcome, verdict: { ...lineage, signatures: unl.map((key) => signed.get(key) ?? '') } }
  }

  /** A client may know only some of today's validators, so this waits for a quorum, although fewer would prove the claim. */
  #gather(
    claim: Claim,
    unl: readonly PublicKey[],
    quorum: number,
    { origin, signal }: { origin: string; signal: AbortSignal }
  ): Promise<Map<PublicKey, string>> {
    const { networkId, signer, network, engine } = this.#options
    const reached = new Set([signer.publicKey, ...engine.status.connectedValidators])
    const timeouts = { firstByteMs: NO_EFFECT_PROOF_LIMITS.askMs, totalMs: NO_EFFECT_PROOF_LIMITS.askMs }
    const ask = (key: PublicKey): Promise<Uint8Array> =>
      key === signer.publicKey
        ? this.#sign(claim, origin, signal)
        : network.request(key, SERVICE, encodeClaim(claim), { maxResponseBytes: SIGNATURE_BYTES, timeouts, signal })
    const bytes = signedBytesOf(networkId, claim)
    const signed = new Map<PublicKey, string>()
    return new Promise((resolve) => {
      const take = async (key: PublicKey): Promise<void> => {
        const signature = await ask(key)
        if (signature.length !== SIGNATURE_BYTES || !verifySignature(key, bytes, signature)) return
        signed.set(key, Buffer.from(signature).toString('base64'))
        if (signed.size >= quorum) resolve(signed)
      }
      void Promise.allSettled(unl.filter((key) => reached.has(key)).map(take)).then(() => resolve(signed))
    })
  }

  /** Returns no bytes unless this node's own ledgers, or its own clock, show that the claim is true. */
  async #sign(claim: Claim, origin: string, asked: AbortSignal): Promise<Uint8Array> {
    const { chain, signer, networkId } = this.#options
    const waiting = new AbortController()
    const abort = (): void => waiting.abort()
    const timer = setTimeout(abort, NO_EFFECT_PROOF_LIMITS.waitMs)
    asked.addEventListener('abort', abort)
    let holds: boolean | null = null
    while (!waiting.signal.aborted) {
      holds = await this.#judge(claim, origin, waiting.signal)
      if (holds !== null) break
      await new Promise((resolve) => setTimeout(resolve, NO_EFFECT_PROOF_LIMITS.pollMs))
    }
    clearTimeout(timer)
    asked.removeEventListener('abort', abort)
    const isTrue = holds === true && claim.recoveredAt === (chain.agreed.recoveredAt ?? 0)
    return isTrue ? signer.sign(signedBytesOf(networkId, claim)) : NOTHING
  }

  /** Null if this node cannot tell yet. */
  async #judge({ id, expiryMs }: Claim, origin: string, signal: AbortSignal): Promise<boolean | null> {
    if (id === CLOCK_ID) return Date.now() >= expiryMs ? true : null
    const outcome = await this.#options.outcomes.inquire(id, expiryMs, origin, signal)
    if (outcome === null || (outcome.status === 'unknown' && outcome.code === 'busy')) return null
    return outcome.status === 'not_executed'
  }
}
