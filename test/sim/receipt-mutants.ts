import type { UnitMutant } from './unit-mutants.js'

const breaking =
  (file: string, test: string) =>
  (name: string, from: string, to: string): UnitMutant => ({
    name: `receipts: ${name}`,
    replacements: [{ file, from, to }],
    test: `test/unit/receipts/${test}.test.ts`
  })

const ledgers = breaking('client/receipts/ledgers.ts', 'verify')
const verifier = breaking('client/receipts/verify.ts', 'verify')
const trust = breaking('client/receipts/trust.ts', 'full-id')
const parser = breaking('client/receipts/parse.ts', 'verify')
const hashes = breaking('codec/receipts/answer-hashes.ts', 'verify')
const pairing = breaking('node/execution/ledger-requests.ts', 'ledger-requests')
const service = breaking('node/signed-requests/request-service.ts', 'service')
const results = breaking('node/signed-requests/ledger-results.ts', 'service')

/** Faults in what a receipt proves or gives away, and in the outcomes of signed requests. */
export const RECEIPT_MUTANTS: UnitMutant[] = [
  breaking('client/receipts/messages.ts', 'verify')(
    'any genesis counts',
    "bytesToHex(taggedHash('hp-p2p/genesis/1', bytes)) !== network",
    'false'
  ),
  ledgers('signatures are not checked', "signature !== '' && !isSignedBy(", 'false && !isSignedBy('),
  ledgers('one signature less is enough', 'signers.length < needed', 'signers.length < needed - 1'),
  ledgers('any prevotes close a ledger', '!mayCloseUnanimously(', 'false && !mayCloseUnanimously('),
  ledgers('a milestone needs no signatures', 'checkSignatures(milestone, header, config, network)', 'config.unl'),
  ledgers('a milestone may bring any config', 'next.hash !== bytesToHex(header.configHash)', 'false'),
  ledgers('a receipt may name its own validators', 'quorumRuleOf(config) !== quorumRuleOf(lineage.config)', 'false'),
  ledgers('a void execution counts', ' || header.status !== STATUS_OK', ''),
  ledgers('any recovery counts', 'recoveries.includes(hash)', 'true'),
  ledgers('a recovery may be left out', 'next.recoveredAt !== config.recoveredAt', 'false'),
  ledgers(
    'a checked ledger is remembered by its number',
    '[network, recoveries, proof]',
    '[network, recoveries, proof.seq]'
  ),
  verifier('an abandoned branch counts', 'passed !== undefined', 'false'),
  verifier('one of the named validators is enough', 'known.length >= needed', 'known.length >= 1'),
  trust('one validator of a full id is enough', '.length >= needed', '.length >= 1'),
  trust('a milestone from before a full id counts', 'step.seq > since', 'true'),
  verifier('the receipt of an equal request passes', 'bytesToHex(hashes.id(secret, index)) === id', 'true'),
  parser('added fields ride along', '!names.includes(name)', 'false'),
  hashes('the root does not cover the config', 'configHash, top, rest)', 'top, rest)'),
  hashes('the root does not cover the time', 'numbers.setBigUint64(8, BigInt(timeMs))', ''),
  hashes('a leaf does not cover its user', 'DOMAINS.leaf, id, user,', 'DOMAINS.leaf, id,'),
  hashes('a leaf does not cover the kind of answer', 'this.#head[0] = form', ''),
  hashes('a leaf does not part request and answer', 'this.#headView.setUint32(1, request.length)', ''),
  hashes('a leaf has no salt', 'DOMAINS.secret, user, content', 'DOMAINS.secret, user, content.subarray(74)'),
  breaking('node/execution/ledger-requests.ts', 'verify')('the other outputs have no salt', "proposals.join('')", "''"),
  breaking('codec/hashes.ts', 'verify')(
    'the whole header is shown',
    'if (!hasSummary(header)) return bytes',
    'if (header.seq >= 0) return bytes'
  ),
  breaking('node/execution/request-frames.ts', 'ledger-requests')(
    'frames have ids that inputs can foresee',
    'ledgerHash.slice(0, HASH_DIGITS)',
    "'0'.repeat(HASH_DIGITS)"
  ),
  pairing('connections get the answers too', '? NO_PAYLOAD : this.#withoutFrames(user)', '? NO_PAYLOAD : content'),
  pairing('a raw request swallows the answer of an unsigned input', ' && !this.#mixed.has(user)', ''),
  service('an unknown fate passes for "not executed"', 'Promise.resolve(FORGOTTEN)', 'Promise.resolve(EXPIRED)'),
  service('waiters are not bounded', 'own < Math.min(', 'true || own < Math.min('),
  service('resends are not metered', 'waiter.isResend && this.#timeOf(waiter).isSpent', 'false'),
  service('sending an answer again is free', 'this.#spendOn(waiter, bytesOf(result))', 'void 0'),
  service('raw requests share an answer for free', 'given.has(place.user)', 'false'),
  service('a batch gets any number of copies', '> WAITER_LIMITS.copiedBytes', '< 0'),
  service('a receipt waits for the pace', 'nextLedger.want(seq)', 'void nextLedger'),
  results('an answer comes before the state', 'seq + 1 < (backlog.next ?? 0) && ', ''),
  results('a missing answer is final', 'isFinal && fits', 'fits')
]
