/**
 * The table of the admin API's GET routes, each with a sentence for the generated reference, and the function that
 * dispatches a request. requests.ts has the POST routes.
 */

import { AdminError } from './errors.ts'
import { answerProbe, type Health, isProbe } from './health.ts'
import { isOperation, MAX_SEQ } from './requests.ts'
import { type AdminSource, DEFAULT_LEDGERS, type LedgerRef, MAX_LEDGERS, type VerifyProgress } from './types.ts'

function readCount(text: string | null, name: string, min: number, max: number, fallback: number): number {
  if (text === null) return fallback
  const value = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN
  if (Number.isNaN(value) || value < min || value > max) {
    throw new AdminError('bad-request', `${name} must be a whole number from ${min} to ${max}`)
  }
  return value
}

/** A ledger's number, its hash or the first digits of that, or 'latest'. What can be a number is one. */
export function parseLedgerRef(text: string): LedgerRef {
  if (text === 'latest') return text
  if (/^\d{1,15}$/.test(text)) return Number(text)
  if (/^[0-9a-fA-F]{6,64}$/.test(text)) return text.toLowerCase()
  throw new AdminError(
    'bad-request',
    'a ledger is named by its number, its hash, a hash prefix of at least 6 digits, or "latest"'
  )
}

async function getLedgers(source: AdminSource, query: URLSearchParams) {
  const count = readCount(query.get('count'), 'count', 1, MAX_LEDGERS, DEFAULT_LEDGERS)
  const newestFirst = Math.max(0, source.status().seq - count + 1)
  return source.ledgers(readCount(query.get('from'), 'from', 0, MAX_SEQ, newestFirst), count)
}

export async function getLedger(source: Pick<AdminSource, 'ledger'>, name: string) {
  const ref = parseLedgerRef(name)
  const ledger = await source.ledger(ref)
  if (ledger === null)
    throw new AdminError('not-found', `there is no ledger ${ref} here: \`hp-p2p ledger ls\` lists the stored ledgers`)
  return ledger
}

type Running = WeakMap<object, Promise<unknown>>
const verifying: Running = new WeakMap()
const verifyProgress = new WeakMap<object, VerifyProgress>()
const examining: Running = new WeakMap()

/** Concurrent requests for a slow answer share one computation. */
function share<T>(running: Running, source: object, work: () => Promise<T>): Promise<T> {
  const found = running.get(source)
  if (found !== undefined) return found as Promise<T>
  const next = work().finally(() => running.delete(source))
  running.set(source, next)
  return next
}

function getVerify(source: AdminSource) {
  const verify = () => source.verify((seq, lastSeq) => verifyProgress.set(source, { seq, lastSeq }))
  return share(verifying, source, () => verify().finally(() => verifyProgress.delete(source)))
}

interface Read {
  /** One sentence for the reference. */
  doc: string
  /** The pattern for the last segment of the path, if the route ends with a parameter in braces. */
  name?: RegExp
  answer(source: AdminSource, name: string, query: URLSearchParams): unknown
}

export const READS = {
  '/v1/id': {
    doc: "The node's public key, peer id and addresses, and the network's id.",
    answer: (source) => source.id()
  },
  '/v1/recoveries': {
    doc: "The recoveries in the node's chain, each as `SEQ:HASH`.",
    answer: async (source) => ({ recoveries: await source.recoveries() })
  },
  '/v1/status': {
    doc: 'How the node is doing, as `hp-p2p status --json` prints it.',
    answer: (source) => source.status()
  },
  '/v1/peers': {
    doc: 'The peers that the node knows, and how it is connected to each.',
    answer: (source) => source.peers()
  },
  '/v1/unl': { doc: 'The validator list (UNL), and the approvals of changes to it.', answer: (source) => source.unl() },
  '/v1/unl/removals/{key}': {
    doc: 'Warns, in `notes`, if the removal of this validator may lose history.',
    name: /^[0-9a-f]{64}$/,
    answer: (source, key) => source.previewRemoval(key)
  },
  '/v1/guests': { doc: 'The nodes that validators let into a closed network.', answer: (source) => source.guests() },
  '/v1/integrations': {
    doc: 'The users for whom the node acts, without their secrets.',
    answer: (source) => source.integrations.list()
  },
  '/v1/config': { doc: "The network's current settings.", answer: (source) => source.config() },
  '/v1/programs': { doc: 'The programs that are deployed or approved.', answer: (source) => source.deployments() },
  '/v1/doctor': {
    doc: 'The findings of `hp-p2p doctor`. This takes a few seconds.',
    answer: (source) => share(examining, source, () => source.doctor())
  },
  '/v1/verify': { doc: 'The result of checking all stored ledgers. This may take long.', answer: getVerify },
  '/v1/verify/progress': {
    doc: 'The ledger that this check has reached, and its last one. Both are null while none runs.',
    answer: (source) => verifyProgress.get(source) ?? { seq: null, lastSeq: null }
  },
  '/v1/state': { doc: "The hash (root) and size of the contract's state.", answer: (source) => source.state() },
  '/v1/state/roots/{root}': {
    doc: 'The newest ledger whose agreed state has this hash.',
    name: /^[0-9a-f]{64}$/,
    answer: (source, root) => source.stateRoot(root)
  },
  '/v1/ledgers': {
    doc: `The newest ${DEFAULT_LEDGERS} ledgers. \`?from=N&count=M\` lists up to ${MAX_LEDGERS}, from ledger N on.`,
    answer: (source, _, query) => getLedgers(source, query)
  },
  '/v1/ledgers/{ledger}': {
    doc: 'One ledger, by number, hash, the first digits of its hash, or `latest`.',
    name: /^.{1,80}$/,
    answer: getLedger
  }
} satisfies Record<string, Read>

type PathOf<Route> = Route extends `${infer Start}{${string}}` ? `${Start}${string}` : Route
type Answers = { [Route in keyof typeof READS as PathOf<Route>]: Awaited<ReturnType<(typeof READS)[Route]['answer']>> }

/** The response type of each GET route. */
export type AdminAnswers = Answers &
  Record<'/healthz' | '/readyz', Health> &
  Record<`/v1/ledgers?${string}`, Answers['/v1/ledgers']>

/** Answers a GET request. Throws `AdminError` 'not-found' or 'bad-request'. */
export async function answerRequest(source: AdminSource, target: string): Promise<unknown> {
  if (!URL.canParse(target, 'http://node')) throw new AdminError('bad-request', 'the path of the request is malformed')
  const { pathname, searchParams } = new URL(target, 'http://node')
  if (isProbe(pathname)) return answerProbe(source, pathname, searchParams)
  const last = pathname.slice(pathname.lastIndexOf('/') + 1)
  for (const [path, { name, answer }] of Object.entries<Read>(READS)) {
    const fits = name === undefined ? path === pathname : name.test(last) && path.split('{')[0] + last === pathname
    if (fits) return answer(source, last, searchParams)
  }
  if (isOperation(pathname)) throw new AdminError('bad-request', 'this path takes a POST request with a JSON body')
  throw new AdminError('not-found', 'there is no such path')
}
