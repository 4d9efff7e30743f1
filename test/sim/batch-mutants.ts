import type { UnitMutant } from './unit-mutants.js'

const testedBy =
  (test: string) =>
  ([name, file, from, to]: [string, string, string, string]): UnitMutant => ({
    name: `signed requests: ${name}`,
    replacements: [{ file, from, to }],
    test: `test/unit/${test}.test.ts`
  })
const ofCodec = testedBy('codec/request-batch')
const ofRules = testedBy('consensus/request-batches')
const ofIntake = testedBy('node/batch-intake')
const ofStore = testedBy('ledger/taken-records')

const LOG = 'consensus/taken-log.ts'
const INTAKE = 'node/inputs/batch-intake.ts'

/** Faults in the rules for batches of signed requests that runs of whole nodes would hardly reach. */
export const BATCH_UNIT_MUTANTS: UnitMutant[] = [
  ofCodec(['a login challenge can be a batch', 'codec/request-batch.ts', "request/1'), 0xff)", "request/1'), 0)"]),
  ofCodec([
    'a header does not cover the signature',
    'model/inputs/batch.ts',
    'hashedBytesOf: ({ batch }) => batch.signature',
    'hashedBytesOf: ({ content }) => content'
  ]),
  ofRules([
    'a validator that lacks records votes on batches',
    'consensus/consensus.ts',
    '!knowsLiveBatches(this.#tip) && proposal.inputs.some(isBatch)',
    'false'
  ]),
  ofRules([
    'a ledger takes one of another network',
    'consensus/request-batches.ts',
    'batch.networkId !== networkId',
    'false'
  ]),
  ofIntake([
    'peers may bring one of another network',
    'node/driver/forward-book.ts',
    'opened.batch.networkId !== networkId',
    'false'
  ]),
  ofIntake([
    'peers may bring a forged one',
    'node/driver/user-proofs.ts',
    'isUnsigned(input)) continue',
    "input.kind !== 'signed') continue"
  ]),
  ofRules(['they count before wire version 6', 'model/inputs/batch.ts', "'requestBatches'", "'oldest'"]),
  ofRules(['any record extends the log', LOG, 'if (!isLinkedBy(record, missing)) continue', '']),
  ofRules(['expired records crowd the log', LOG, 'return live >= TAKEN_LIMITS.crowdedIds', 'return true']),
  ofRules(['a crowded log grows freely', 'consensus/request-batches.ts', 'admitted.size >= room', 'false']),
  ofRules(['a short life overtakes a long one', 'consensus/request-batches.ts', ' && !waiting.has(input.user)', '']),
  ofRules(["a user's requests are not counted", 'consensus/close-ledger.ts', 'queue.requestsLeft -= batched', '']),
  ofIntake([
    'a resend needs no signature',
    INTAKE,
    'if (!this.#partners.proofs',
    'if (isNew && !this.#partners.proofs'
  ]),
  ofIntake([
    'one valid signature vouches for any',
    'node/driver/user-proofs.ts',
    'id + toHex(input.batch.signature)',
    'id'
  ]),
  ofIntake(['one origin may fill the queue', 'node/inputs/origin-shares.ts', 'own.batches < room', '0 < room']),
  ofIntake(['a taken batch calls for ledgers', 'node/forwarding/inbox.ts', ' || isFutile(tip, input))', ')']),
  ofStore([
    'a recovery forgets what was taken',
    'ledger/recovery.ts',
    '...(last.header.taken && { taken: last.header.taken })',
    ''
  ]),
  ofStore(['verification trusts the link', 'ledger/input-audit.ts', 'return isLinked ? null', 'return true ? null'])
]
