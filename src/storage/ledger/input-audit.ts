import { setImmediate as nextTurn } from 'node:timers/promises'
import { inputsHashOf, isForged, isForgedBy, LIMITS, REQUEST_BATCH } from '../../base/codec/index.ts'
import { type Verify, verifySignature } from '../../base/crypto/keys.ts'
import type { ConsensusConfig, Hash, Ledger, LedgerInput } from '../../base/model/index.ts'
import { isBatch, isSigned, isUnsigned, requestsIn } from '../../base/model/inputs/index.ts'
import { carriedIn, hasEffect, sortByOutcome } from '../../base/model/retry.ts'
import { WIRE, wireOf } from '../../base/model/wire.ts'
import { wireOfInput } from '../../base/model/wire-needs.ts'
import { advanceDedupLog, type DedupLog, dedupLogAt, linkAfter, loggedIdOf } from '../../consensus/dedup-log.ts'
import { advanceNonces, isPremature, isStale, NO_NONCES } from '../../consensus/nonces.ts'
import { type BatchObstacle, compareBatches, findObstacle } from '../../consensus/request-batches.ts'

/** A running node verifies its chain too, and must keep voting meanwhile. */
const SIGNATURES_PER_TURN = 50

const OBSTACLES: Record<BatchObstacle, string> = {
  'other-network': 'is signed for another network',
  expired: 'has expired',
  premature: 'is valid for too long',
  taken: 'is in an earlier ledger too'
}

/**
 * Checks the inputs of consecutive ledgers again, for `ledger verify`: the users' signatures, nonces and expiries, that
 * no batch is included twice, and that only unsettled inputs are retried. A certificate shows only that a quorum voted
 * for a ledger. This audit shows whether that quorum has followed the rules.
 */
export class InputAudit {
  #nonces = NO_NONCES
  #taken: DedupLog
  #previous: Ledger | null = null

  /** @param taken the log before the first ledger. A repeat of a batch whose record it lacks is not found. */
  constructor(taken = dedupLogAt(undefined)) {
    this.#taken = taken
  }

  /** Why no honest validator would have closed the ledger under `config`, or null. */
  async check(ledger: Ledger, config: ConsensusConfig, verify: Verify = verifySignature): Promise<string | null> {
    const { header, inputs } = ledger
    const { seq } = header
    const window = { seq: seq - 1, nonces: this.#nonces }
    for (const [index, input] of inputs.entries()) {
      if (isUnsigned(input) && config.signedOnly) return `input ${input.id} is not signed`
      if (!isUnsigned(input) && (index + 1) % SIGNATURES_PER_TURN === 0) await nextTurn()
      if (isForgedBy(verify, input)) return `the signature of input ${input.id} is not that of its user`
      if (isPremature(window, input)) return `input ${input.id} is valid for too long`
      if (isStale(window, input) || isOvertaken(input, inputs[index - 1])) {
        return `input ${input.id} has expired, or its nonce is not above its user's last`
      }
    }
    const problem = this.#checkBatches(ledger, config) ?? checkRetry(ledger, this.#previous, config)
    this.#previous = ledger
    this.#nonces = advanceNonces(this.#nonces, seq, inputs)
    this.#taken = advanceDedupLog(this.#taken, ledger)
    return problem
  }

  #checkBatches({ header, inputs }: Ledger, config: ConsensusConfig): string | null {
    const tip = { networkId: header.networkId, taken: this.#taken }
    const logged = new Set<Hash>()
    let requests = 0
    let userRequests = 0
    for (const [index, input] of inputs.entries()) {
      const before = inputs[index - 1]?.user === input.user ? inputs[index - 1] : undefined
      const isInOrder =
        before === undefined || !isBatch(before) || (isBatch(input) && compareBatches(before, input) < 0)
      if (!isInOrder) return `input ${input.id} is not in the order of its user's nonces`
      requests += requestsIn(input)
      userRequests = (before === undefined ? 0 : userRequests) + (isBatch(input) ? requestsIn(input) : 0)
      if (requests > LIMITS.inputsPerLedger || userRequests > REQUEST_BATCH.userMessages)
        return 'it has too many requests'
      if (!isBatch(input)) continue
      const wire = wireOfInput(input)
      if (wireOf(config) < wire) return `batch ${input.id} needs wire version ${wire}`
      if (logged.has(loggedIdOf(input))) return `batch ${input.id} has the claim of another batch in the ledger`
      logged.add(loggedIdOf(input))
      const obstacle = findObstacle(tip, header.timeMs, input)
      if (obstacle !== null) return `batch ${input.id} ${OBSTACLES[obstacle]}`
    }
    const link = linkAfter(tip.taken.link, header.seq, inputs)
    const isLinked = link?.hash === header.taken?.hash && link?.untilMs === header.taken?.untilMs
    return isLinked ? null : 'its link to the taken batches does not follow from its batches'
  }
}

/** A ledger may carry only inputs that were taken and have had no effect, or one of them could take effect twice. */
function checkRetry(ledger: Ledger, previous: Ledger | null, config: ConsensusConfig): string | null {
  const { retry, result } = ledger.header
  if (retry === undefined) return null
  if (wireOf(config) < WIRE.retries) return `its waiting inputs need wire version ${WIRE.retries}`
  if (retry.repeats && hasEffect(result.status)) return 'it repeats inputs that have taken effect'
  if (retry.runs && ledger.inputs.length > 0) return 'it takes inputs that it does not run'
  const carried = carriedIn(ledger.retry)
  if (previous === null)
    return carried.some(isForged) ? 'the signature of a waiting input is not that of its user' : null
  const { open } = sortByOutcome(previous, retry.repeats)
  const hashes = new Set(open.map((input) => inputsHashOf([input])))
  const foreign = carried.find((input) => !hashes.has(inputsHashOf([input])))
  return foreign === undefined ? null : `input ${foreign.id} waits here, and was not left by the ledger before`
}

function isOvertaken(input: LedgerInput, before: LedgerInput | undefined): boolean {
  if (before?.user !== input.user || !isSigned(before)) return false
  return !isSigned(input) || input.signed.nonce <= before.signed.nonce
}
