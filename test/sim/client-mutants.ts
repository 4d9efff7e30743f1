import type { UnitMutant } from './unit-mutants.js'

function caughtBy(test: string, rows: [name: string, file: string, from: string, to: string][]): UnitMutant[] {
  return rows.map(([name, file, from, to]) => ({ name: `client: ${name}`, replacements: [{ file, from, to }], test }))
}

const BATCH = 'client/signed/batch.ts'
const CLOCK = 'client/signed/proven-clock.ts'
const FLIGHTS = 'client/signed/flights.ts'
const OUTBOX = 'client/signed/outbox.ts'
const REQUEST_CALLS = 'users/prototype/request-calls.ts'

/** Faults in signing, resending and verifying requests, and in the calls that carry them. */
export const CLIENT_MUTANTS: UnitMutant[] = [
  ...caughtBy('test/unit/client/signed.test.ts', [
    ['a node sets the life of a request', BATCH, 'Math.min(ownMs, nodeMs)', 'nodeMs'],
    ['a clock that is ahead sets the life of a request', BATCH, 'Math.min(ownMs, nodeMs)', 'ownMs'],
    ['the receipt of another request counts', BATCH, 'expect: { user, content, index }', ''],
    ['an answer counts without its receipt', BATCH, 'if (!this.facts.wantsReceipts)', 'if (proof === null)'],
    ['a lost batch counts as refused', FLIGHTS, 'flight.mayRun = true\n      this.#overtake', 'this.#overtake'],
    ['batches follow one that is sent again', FLIGHTS, ' || flight.sends > 1', ''],
    ['a refused batch runs after a later one', FLIGHTS, 'if (setback === null) continue', 'continue'],
    ['a refused batch does not wait for later ones', FLIGHTS, ' && !this.#awaitsLater(flight)', ''],
    ['an abandoned batch is sent again', OUTBOX, 'if (this.#hasUnwanted) this.#flights.dropUnwanted()', ''],
    ['a silent node is never left', OUTBOX, 'const hasLeft = this.line.leave(', 'const hasLeft = !String('],
    ['a node of another network is used', 'client/signed/terms.ts', 'offer.network === bareIdOf(network)', 'true'],
    ['some refusals stand for all', 'client/signed/quorum-signer.ts', 'all.every(', 'all.some(']
  ]),
  ...caughtBy('test/unit/client/lying-nodes.test.ts', [
    ['a node chooses the network', BATCH, 'bareIdOf(settings.network ?? network)', 'network'],
    ['an abandoned branch may answer', BATCH, 'recovery === null && recoveries?.length', 'false'],
    ['a forgotten resend had no effect', BATCH, ' && this.#submissions === 1', '']
  ]),
  ...caughtBy('test/unit/client/wrong-clock.test.ts', [
    ["one network's time counts in another", CLOCK, 'networkId === this.#proven.networkId', 'true'],
    ['a proof moves the clock without limit', CLOCK, 'provenMs - ownMs <= CLOCK_LIMITS.correctionMs', 'true'],
    ['a few validators prove the time', 'client/receipts/verdict.ts', 'id === CLOCK_ID', 'false']
  ]),
  ...caughtBy('test/unit/client/sends.test.ts', [
    ['send signs in every network', 'client/signed/sends.ts', 'terms?.signedOnly === true', 'terms !== null'],
    ['send never signs', 'client/signed/sends.ts', 'if (this.#isNeeded) {', 'if (false) {'],
    ['send overtakes a request', OUTBOX, 'this.#flights.size > 0 && !this.#isOverdue', 'false']
  ]),
  ...caughtBy('test/unit/users/calls.test.ts', [
    ['a batch counts as one message', REQUEST_CALLS, 'counted < count', 'counted < 1'],
    ['a batch may exceed the rate', REQUEST_CALLS, 'count > most', 'false'],
    ['open calls have no bound', 'users/prototype/calls.ts', 'this.#calls.size >= CALLS_PER_CONNECTION', 'false']
  ])
]
