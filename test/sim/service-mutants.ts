import type { UnitMutant } from './unit-mutants.js'

function caughtBy(test: string, rows: [name: string, file: string, from: string, to: string][]): UnitMutant[] {
  return rows.map(([name, file, from, to]) => ({ name: `service: ${name}`, replacements: [{ file, from, to }], test }))
}

const DRAIN = 'node/inputs/drain.ts'
const PROXIES = 'base/rates/proxies.ts'
const SANDBOX = 'contract/sandbox/sandbox.ts'
const DATES = 'node/operator/certificate-dates.ts'

/** Faults in the clean stop, in trusting proxies, in granted paths, and in the warnings about certificates and the history. */
export const SERVICE_MUTANTS: UnitMutant[] = [
  ...caughtBy('test/unit/node/drain.test.ts', [
    ['a stop drops proposed inputs', 'users/pending-inputs.ts', '!wasSelected', 'true'],
    ['a stopping node takes inputs', 'users/pending-inputs.ts', 'this.#closedReason ?? ', ''],
    ['a stop waits without a bound', DRAIN, ' && performance.now() < endMs', ''],
    ['a stop waits without a quorum', DRAIN, ' && hasQuorum()', ''],
    ['a stop cuts outputs off from their proofs', DRAIN, ' || proofs.isSending', ''],
    ['a read request counts as unread', 'client/requests.ts', ' && request.ordinal >= first', ''],
    ['a last request has an unknown fate', 'client/requests.ts', 'this.#rejectUnread()\n    const', 'const']
  ]),
  ...caughtBy('test/unit/client/client.test.ts', [
    [
      'an unsent request has an unknown fate',
      'client/connector.ts',
      "error.code === 'closed' ? unsent : error",
      'error'
    ]
  ]),
  ...caughtBy('test/unit/contract/wrong-paths.test.ts', [
    ['a wrong path ends the sandbox', SANDBOX, "if (mode === 'on') this.#reason ??=", 'this.#reason ??='],
    ['a path that cannot be mounted ends the sandbox', SANDBOX, 'this.#paths.length > 0', 'false']
  ]),
  ...caughtBy('test/unit/users/proxies.test.ts', [
    ['anybody may name an address', PROXIES, 'this.has(client) ?', 'true ?'],
    ['the header is read from its start', PROXIES, '.reverse()', ''],
    ["a client pushes the proxy's header out", 'users/port.ts', 'http.maxHeadersCount = 0', '']
  ]),
  ...caughtBy('test/unit/node/risks.test.ts', [
    ['an expired certificate goes unnamed', DATES, 'nowMs > toMs', 'false'],
    ['an absent validator counts as no keeper', 'node/operator/doctor/risks.ts', 'connected || inUnl', 'connected']
  ])
]
