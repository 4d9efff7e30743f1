/**
 * The table of the admin API's POST routes. Each has a schema that validates its body, a sentence for the generated
 * reference, and the call into the node. routes.ts has the GET routes.
 */

import * as v from 'valibot'
import { CONFIG_NUMBERS } from '../../base/codec/approvals.ts'
import { LIMITS } from '../../base/codec/limits.ts'
import type { ConfigNumber } from '../../base/model/index.ts'
import { AdminError } from './errors.ts'
import { streamFile } from './file-stream.ts'
import type { EditRequest, IntegrationRequest } from './integrations.ts'
import type { ApprovalRequest } from './operations.ts'
import { QUERY_LISTS, QUERY_SECONDS } from './query.ts'
import { REQUESTS_LISTED } from './request-list.ts'
import { type AdminSource, MAX_LEDGERS } from './types.ts'

/** The most pings that one request may ask for. */
export const MAX_PINGS = 100
/** The highest ledger number that a request may name. */
export const MAX_SEQ = 2 ** 48
export const MAX_BAN_S = 10 * 365 * 24 * 3600

type Schema<Body> = v.GenericSchema<unknown, Body> & { entries: v.ObjectEntries }

const flag = v.optional(v.boolean())
const wholeNumber = (most: number) => v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(most))
const key = v.pipe(
  v.string(),
  v.regex(/^[0-9a-fA-F]{64}$/, 'must be a public key (64 hex digits)'),
  v.transform((text) => text.toLowerCase())
)
const hash = v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/, 'must be a hash (64 lower-case hex digits)'))
const peer = v.pipe(v.string(), v.minLength(1), v.maxLength(128))
const address = v.pipe(v.string(), v.minLength(1), v.maxLength(1024))
const numberName = v.picklist(Object.keys(CONFIG_NUMBERS) as ConfigNumber[])

/** The console builds its own, narrower requests from these parts. */
export const FIELDS = { peer, address, hash }
export const VALIDATOR_APPROVALS = [
  v.strictObject({ kind: v.literal('add-validator'), key }),
  v.strictObject({ kind: v.literal('remove-validator'), key })
] as const
export const SETTING_APPROVAL = v.strictObject({
  kind: v.literal('set'),
  name: numberName,
  value: v.pipe(v.number('must be a number'), v.safeInteger('must be a whole number of at most 15 digits'))
})

const APPROVAL: Schema<ApprovalRequest> = v.strictObject({
  wish: v.variant('kind', [
    ...VALIDATOR_APPROVALS,
    v.strictObject({ kind: v.literal('program'), hash }),
    SETTING_APPROVAL
  ]),
  force: flag
})
const ADDITION = v.strictObject({
  keys: v.pipe(v.array(key), v.minLength(1), v.maxLength(LIMITS.validators)),
  force: flag
})
const CONSOLE = v.strictObject({ port: v.optional(wholeNumber(65535)) })
const PROGRAM = v.strictObject({ hash, fetch: flag })
const INVITATION = v.strictObject({
  key,
  expiresMs: v.pipe(v.number(), v.safeInteger()),
  admits: v.optional(v.picklist(['validator', 'observer']))
})
const anything = v.optional(v.unknown())
/** The store checks a webhook's settings, with errors that quote no secret. */
const WEBHOOK = v.strictObject({
  url: anything,
  topics: anything,
  method: anything,
  headers: anything,
  dropHeaders: flag,
  reply: anything,
  api: anything,
  maxAttempts: anything
})
const INTEGRATION = { name: v.string(), webhook: v.optional(WEBHOOK) }
const RENEWAL = {
  ...INTEGRATION,
  dropWaiting: flag,
  overlapMs: v.optional(v.pipe(v.number(), v.safeInteger(), v.minValue(0), v.maxValue(1e15)))
}
const ADD: Schema<IntegrationRequest> = v.strictObject(INTEGRATION)
const RENEW: Schema<IntegrationRequest> = v.strictObject(RENEWAL)
const EDIT: Schema<EditRequest> = v.strictObject({
  ...RENEWAL,
  webhook: v.nullish(WEBHOOK),
  newSecret: flag,
  confirm: flag,
  unshare: flag
})
const CONNECT = v.strictObject({ address })
const BAN = v.strictObject({
  peer,
  reason: v.optional(v.pipe(v.string(), v.minLength(1), v.maxLength(200))),
  seconds: v.optional(v.pipe(v.number(), v.minValue(1), v.maxValue(MAX_BAN_S)))
})
const ONE_PEER = v.strictObject({ peer })
const PING = v.strictObject({ peer, count: v.optional(wholeNumber(MAX_PINGS)) })
const path = v.pipe(v.string(), v.maxLength(4096), v.regex(/^\/[^\0]+$/, 'must be an absolute path'))
const seq = v.pipe(v.number(), v.safeInteger(), v.minValue(1), v.maxValue(MAX_SEQ))
const BACKUP = v.strictObject({
  path,
  keys: flag,
  recipients: v.optional(v.pipe(v.array(v.string()), v.minLength(1))),
  prune: flag,
  allowMissingProgram: flag,
  keep: v.optional(v.pipe(v.number(), v.integer(), v.minValue(1)))
})
const EXPORT = v.strictObject({ path, from: v.optional(seq), to: v.optional(seq), replayable: flag })
const SKIP = v.strictObject({ name: v.string(), event: v.optional(v.string()), reply: flag })
const RESUME = v.strictObject({ name: v.string(), from: v.optional(seq) })
const STATE_DIFF = v.strictObject({ peer, files: flag })
const withoutZero = v.pipe(v.string(), v.regex(/^[^\0]*$/, 'must not hold a zero byte'))
export const QUERY = v.strictObject({
  sql: v.optional(v.pipe(withoutZero, v.regex(/\S/, 'is empty'))),
  list: v.optional(v.picklist(QUERY_LISTS)),
  database: v.optional(withoutZero),
  prefix: v.optional(v.string()),
  limit: v.optional(wholeNumber(Number.MAX_SAFE_INTEGER)),
  seconds: v.optional(wholeNumber(QUERY_SECONDS.most))
})
const LEDGER_SEARCH = v.strictObject({
  user: v.pipe(
    v.string(),
    v.regex(/^[0-9a-fA-F]{8,64}$/, "must be a user's public key, or at least its first 8 hex digits"),
    v.toLowerCase()
  ),
  from: v.optional(seq),
  upwards: flag,
  count: v.optional(wholeNumber(MAX_LEDGERS))
})
export const REQUEST_SEARCH = v.strictObject({
  user: v.optional(LEDGER_SEARCH.entries.user),
  failed: flag,
  text: v.optional(v.pipe(v.string(), v.minLength(1), v.maxLength(1000))),
  from: v.optional(
    v.strictObject({ ledger: seq, index: v.optional(v.pipe(v.number(), v.safeInteger(), v.minValue(0))) })
  ),
  after: v.optional(v.pipe(v.number(), v.safeInteger(), v.minValue(0))),
  count: v.optional(wholeNumber(REQUESTS_LISTED.most))
})

/** Valibot calls both a missing and an unknown field an "invalid key", which reads like a fault in a public key. */
function describeIssue({ type, path, expected, message }: v.BaseIssue<unknown>): string {
  if (type !== 'strict_object' || path?.at(-1)?.origin !== 'key') return message
  return expected === 'never' ? 'there is no such field' : 'this field is missing'
}

/** Throws `AdminError` 'bad-request', which names the first field that does not fit. */
export function parseBody<S extends v.GenericSchema>(schema: S, body: unknown): v.InferOutput<S> {
  const parsed = v.safeParse(schema, body)
  if (parsed.success) return parsed.output
  const [issue] = parsed.issues
  const where = v.getDotPath(issue)
  throw new AdminError('bad-request', `${where === null ? 'the request' : where}: ${describeIssue(issue)}`)
}

interface Operation<Body, Answer> {
  /** One sentence for the reference. */
  doc: string
  schema: Schema<Body>
  /** @param signal aborted when nobody waits for the answer any more */
  run(source: AdminSource, body: unknown, signal: AbortSignal): Answer
}

function operation<Body, Answer>(
  doc: string,
  schema: Schema<Body>,
  run: (source: AdminSource, body: Body, signal: AbortSignal) => Answer
): Operation<Body, Answer> {
  return { doc, schema, run: (source, body, signal) => run(source, parseBody(schema, body), signal) }
}

export const OPERATIONS = {
  '/v1/console': operation('Returns a link that signs one browser in to the console.', CONSOLE, (source, { port }) =>
    source.consoleLink(port)
  ),
  '/v1/leave': operation(
    "Ends HTTP keep-alive until the next start, so that a load balancer's users move to other nodes before a stop.",
    v.strictObject({}),
    (source) => {
      source.endKeepAlive()
      return {}
    }
  ),
  '/v1/wishes': operation(
    'Approves a change of the validators, a setting or the program.',
    APPROVAL,
    (source, request) => source.approve(request)
  ),
  '/v1/unl/add': operation(
    'Approves several new validators, which then enter together. Returns a result for each key.',
    ADDITION,
    (source, request) => source.addValidators(request)
  ),
  '/v1/programs/describe': operation(
    'Describes the program with this hash, and asks peers if necessary. With `fetch`, the node also stores its files.',
    PROGRAM,
    (source, body, signal) => source.describeProgram(body.hash, signal, body.fetch)
  ),
  '/v1/invitations': operation('Approves the holder of an invitation.', INVITATION, (source, request) =>
    source.approveInvitation(request)
  ),
  '/v1/invitations/revoke': operation(
    'Withdraws the approvals of all open invitations.',
    v.strictObject({}),
    (source) => source.revokeInvitations()
  ),
  '/v1/integrations/add': operation(
    'Creates an integration, and returns its `publicKey`, `token` and `secret`. `webhook` has `url`, `topics`, `method`, `headers`, `reply`, `api` and `maxAttempts`.',
    ADD,
    (source, request) => source.integrations.add(request)
  ),
  '/v1/integrations/renew': operation(
    "Replaces an integration's token and secret, and those settings and headers of its webhook that are given. `dropHeaders` drops the other headers.",
    RENEW,
    (source, request) => source.integrations.renew(request)
  ),
  '/v1/integrations/edit': operation(
    "Changes an integration's webhook, and keeps its token. A `webhook` of null removes it.",
    EDIT,
    (source, request) => source.integrations.edit(request)
  ),
  '/v1/integrations/export': operation(
    'Shares an integration with the node `to`, and returns it as `text`, with its secrets.',
    v.strictObject({ name: v.string(), to: v.optional(key) }),
    (source, request) => source.integrations.export(request)
  ),
  '/v1/integrations/import': operation(
    'Adds or updates an integration that another node has exported.',
    v.strictObject({ text: v.string(), dropWaiting: flag }),
    (source, request) => source.integrations.import(request)
  ),
  '/v1/integrations/remove': operation(
    'Removes an integration, and keeps its key in a file.',
    v.strictObject({ name: v.string() }),
    (source, request) => source.integrations.remove(request)
  ),
  '/v1/peers/connect': operation('Connects to the peer at this address.', CONNECT, (source, { address }) =>
    source.connectPeer(address)
  ),
  '/v1/peers/ban': operation('Disconnects a peer, and refuses its connections from then on.', BAN, (source, request) =>
    source.banPeer(request)
  ),
  '/v1/peers/unban': operation('Lets a banned peer connect again.', ONE_PEER, (source, request) =>
    source.unbanPeer(request.peer)
  ),
  '/v1/peers/admit': operation('Lets a node into the closed network.', ONE_PEER, (source, request) =>
    source.admitGuest(request.peer)
  ),
  '/v1/peers/expel': operation(
    'Removes a node that this validator has admitted from the closed network.',
    ONE_PEER,
    (source, request) => source.expelGuest(request.peer)
  ),
  '/v1/ping': operation('Measures the round-trip time to a peer.', PING, (source, { peer, count = 1 }) =>
    source.ping(peer, count)
  ),
  '/v1/backup': operation(
    'Writes a backup of the ledgers and the state to an absolute path.',
    BACKUP,
    (source, request, signal) => source.backup(request, signal)
  ),
  '/v1/backup/stream': operation(
    'Streams a backup as JSON lines, with pieces in `base64`. The last has the `kind` `end` or `error`.',
    v.pick(BACKUP, ['keys', 'recipients']),
    (source, request, signal) => streamFile((send) => source.streamBackup(request, send, signal), signal)
  ),
  '/v1/export': operation('Writes ledgers with their proofs to an absolute path.', EXPORT, (source, request, signal) =>
    source.exportLedgers(request, signal)
  ),
  '/v1/export/stream': operation('Streams an export likewise.', v.omit(EXPORT, ['path']), (source, request, signal) =>
    streamFile((send) => source.streamExport(request, send, signal), signal)
  ),
  '/v1/ledgers/search': operation(
    'Lists ledgers with inputs of a user, and says in `next` where to continue.',
    LEDGER_SEARCH,
    (source, search) => source.searchLedgers(search)
  ),
  '/v1/ledgers/requests': operation(
    "Lists users' requests with their answers, newest first. `next` is the `from` for the next page.",
    REQUEST_SEARCH,
    (source, search) => source.searchRequests(search)
  ),
  '/v1/state/query': operation(
    'Reads the agreed state, as `hp-p2p query` does. The answer is JSON lines: `seq` and `columns`, an array for each row, and then `isCut` or `error`.',
    QUERY,
    (source, request, signal) => source.query(request, signal)
  ),
  '/v1/state/export': operation(
    "Streams the agreed state's files for `deploy --dry-run`, as JSON lines. The last has the `kind` `end` or `error`.",
    v.strictObject({}),
    (source) => source.exportState()
  ),
  '/v1/state/diff': operation("Compares this node's state with a peer's.", STATE_DIFF, (source, request) =>
    source.stateDiff(request)
  ),
  '/v1/votes/forget': operation(
    'One attempt of the `forget-votes` command. Repeat it while `outcome` is `waits` or `forgets`.',
    v.strictObject({ force: flag }),
    (source, { force }) => source.forgetVotes(force)
  ),
  '/v1/webhooks/skip': operation(
    "Skips the event on which an integration's webhook is failing.",
    SKIP,
    (source, request) => source.skipEvent(request)
  ),
  '/v1/webhooks/resume': operation(
    'Retries a webhook now, or resends its events starting at the ledger `from`.',
    RESUME,
    (source, request) => source.resumeWebhook(request)
  )
}

type Routes = typeof OPERATIONS

/** The request and response types of each POST route. */
export type AdminPosts = {
  [Path in keyof Routes]: {
    body: v.InferOutput<Routes[Path]['schema']>
    answer: Awaited<ReturnType<Routes[Path]['run']>>
  }
}

export const isOperation = (path: string): path is keyof Routes => Object.hasOwn(OPERATIONS, path)

/** Answers a POST request. Throws `AdminError` 'not-found', 'bad-request' or 'refused'. */
export async function answerOperation(
  source: AdminSource,
  path: string,
  body: unknown,
  signal: AbortSignal
): Promise<unknown> {
  if (!isOperation(path)) throw new AdminError('not-found', 'there is no operation at this path')
  return OPERATIONS[path].run(source, body, signal)
}
