import type { UnitMutant } from './unit-mutants.js'

function caughtBy(name: string, rows: [name: string, file: string, from: string, to: string][]): UnitMutant[] {
  const test = `test/unit/users/http/${name}.test.ts`
  return rows.map(([name, file, from, to]) => ({ name: `http: ${name}`, replacements: [{ file, from, to }], test }))
}

const CALLS = 'users/http/api/calls.ts'
const CREDENTIALS = 'users/http/api/credentials.ts'
const ROUTES = 'users/http/api/routes.ts'
const FRONT = 'users/http/front.ts'
const ORIGINS = 'users/http/origins.ts'
const SHARES = 'users/http/shares.ts'
const UNDATED = 'node/http/undated-keys.ts'
const PAGE_FILES = 'node/http/page-files.ts'

/** Faults in HTTP on the users' port: proofs, repetitions, origins, shares and the page. */
export const HTTP_MUTANTS: UnitMutant[] = [
  ...caughtBy('api', [
    ['anybody reads as anybody', CREDENTIALS, 'verifySignature(user, bytes, signature)', 'true'],
    ['a signed read never expires', CREDENTIALS, 'expiryMs >= nowMs && ', ''],
    [
      'a repetition is a new request',
      ROUTES,
      'if (!isLine) return given',
      'if (!isLine) return createRetryKey(0, false)'
    ],
    ['a line cannot be repeated', ROUTES, 'if (given?.isLine) return given', ''],
    ['a node signs for callers on a signed network', CALLS, 'if (signedOnly && ', 'if (false && '],
    ['invited one-time users are refused', CALLS, ' && !this.#node.invitesOneTimeUsers()', ''],
    ['an unknown fate looks like a refusal', 'users/http/api/outcomes.ts', 'HttpError(504', 'HttpError(503'],
    ['a browser may run an answer', 'users/http/router.ts', '...INERT_HEADERS, ...CORS', '...CORS'],
    ['a foreign page posts to a local node', ORIGINS, '!isForeign && ', ''],
    ['any page that hides its origin posts', ORIGINS, " && site === 'same-origin'", ''],
    ['a foreign name reaches a local node', ORIGINS, '!LOCAL_HOST.test(host)', 'false']
  ]),
  ...caughtBy('limits', [
    ['one-time users have a rate each', CALLS, 'withPlace(exchange.address, 1', 'withPlace(key.text, 1'],
    ["a repeated batch spends its user's rate", CALLS, '!this.#seenSignatures.has(name) && ', ''],
    ['one-time users have a share each', 'users/fair-share.ts', 'taken.get(account)', 'taken.get(user)'],
    ['new keys are free', SHARES, "this.#shared.arrive(address) !== 'in'", 'false'],
    ['an account has any number of places', SHARES, '>= connectionsPerUser', '< 0'],
    ['a live connection has no rate', FRONT, 'this.#context.shares.countCall(exchange.address)', ''],
    ['HTTP takes the places of WebSockets', FRONT, ' + this.#options.webSockets()', ''],
    ['a chunked body has no limit', 'users/http/body.ts', 'length + piece.length > messageBytes', 'false'],
    ['a body unpacks without bound', 'users/http/body.ts', 'length > limits.messageBytes', 'false'],
    ['an upgrade overtakes a response', FRONT, 'if (line === undefined) return void next()', 'return void next()'],
    ['a stop cuts requests off', 'users/port.ts', 'closeIdleConnections', 'closeAllConnections']
  ]),
  ...caughtBy('undated-keys', [
    ['a UUID runs again at its next expiry', UNDATED, 'if (known !== undefined) return known', ''],
    [
      'a halt wipes out the UUIDs',
      UNDATED,
      'Math.min(pauseMs, header.timeMs - before.timeMs)',
      'header.timeMs - before.timeMs'
    ],
    ['a UUID in a missing ledger is new', UNDATED, 'if (!isWhole) throw', 'if (false) throw']
  ]),
  ...caughtBy('form', [
    [
      'a word in a file decides the form',
      'node/http/program-in-force.ts',
      'await answersInFrames(this.#parts.reads)',
      'null'
    ]
  ]),
  ...caughtBy('pages', [
    ['a link leads out of the page', PAGE_FILES, ' && isShown(relative(root, place).split(sep))', ''],
    [
      'a download mixes two versions',
      PAGE_FILES,
      'piece.length === length && stampOf(fs.lstatSync(place)) === stamp',
      'true'
    ],
    ["an older program's bin/public is served", 'node/program/page.ts', "= 'hp-public'", "= 'public'"]
  ])
]
