/**
 * Everything that a signed-in operator can do, as docs/reference/monitoring.md, "Rights in the console", says.
 * No path or body is passed on to the admin API, so a route or an option that is added there does not appear here.
 */
import * as v from 'valibot'
import { LOG_FILES, type LogSource } from '../../base/logs/index.ts'
import { orElse } from '../../base/util/thrown.ts'
import { AdminError } from '../admin-api/errors.ts'
import {
  FIELDS,
  parseBody,
  QUERY,
  REQUEST_SEARCH,
  SETTING_APPROVAL,
  VALIDATOR_APPROVALS
} from '../admin-api/requests.ts'
import { getLedger } from '../admin-api/routes.ts'
import type { ConsoleSource } from './types.ts'

type Read = (source: ConsoleSource) => unknown
type Change = (source: ConsoleSource, body: unknown, signal: AbortSignal) => unknown

const APPROVAL = v.strictObject({
  wish: v.variant(
    'kind',
    [...VALIDATOR_APPROVALS, SETTING_APPROVAL],
    'this changes only validators and settings; `hp-p2p deploy` proposes a program'
  ),
  force: v.optional(v.never('the console cannot force a change: use --force on the command line'))
})
const CHANGE = v.strictObject({
  wish: v.variant('kind', [
    ...VALIDATOR_APPROVALS,
    SETTING_APPROVAL,
    v.strictObject({ kind: v.literal('program'), hash: FIELDS.hash })
  ])
})
const FOLLOWED = v.strictObject({ ...CHANGE.entries, afterSeq: v.number() })
const ADDRESS = v.strictObject({ address: FIELDS.address })
const PEER = v.strictObject({ peer: FIELDS.peer })
const PROGRAM = v.strictObject({ hash: FIELDS.hash })
const REVIEW = v.strictObject({ hash: FIELDS.hash, again: v.optional(v.boolean(), false) })
/** The node alone chooses the file, so that a session cannot put the node's key where it could fetch it. */
const BACKUP = v.strictObject({})
const LOCAL_SEARCH = v.strictObject({
  ...REQUEST_SEARCH.entries,
  timeZone: v.optional(v.pipe(v.string(), v.check(isTimeZone, 'this node does not know that time zone')))
})
/** The console cannot raise a query's time limit. */
const SHORT_QUERY = v.pick(QUERY, ['sql', 'list', 'database', 'prefix', 'limit'])

const LEDGER_PATH = /^\/v1\/ledgers\/(.+)$/

function isTimeZone(timeZone: string): boolean {
  return orElse(() => Boolean(new Intl.DateTimeFormat('en', { timeZone })), false)
}

const READS = new Map<string, Read>([
  ['/doctor', (source) => source.doctor()],
  ['/v1/integrations', ({ admin }) => admin.integrations.list()],
  ['/backup', ({ backups }) => backups.progress()],
  ...(Object.keys(LOG_FILES) as LogSource[]).map((name): [string, Read] => [
    `/logs/${name}`,
    (source) => source.log(name)
  ])
])

function change<S extends v.GenericSchema>(
  schema: S,
  run: (source: ConsoleSource, body: v.InferOutput<S>, signal: AbortSignal) => unknown
): Change {
  return (source, body, signal) => run(source, parseBody(schema, body), signal)
}

function approveDeploy({ deploys, backups }: ConsoleSource, { hash }: { hash: string }): unknown {
  if (backups.progress().state === 'running') throw new AdminError('refused', 'a backup is being made: wait for it')
  return deploys.approve(hash)
}

/** What a POST request can ask for, by its path. */
export const CHANGES = new Map<string, Change>([
  ['/v1/wishes', change(APPROVAL, ({ admin }, { wish }) => admin.approve({ wish }))],
  ['/changes/preview', change(APPROVAL, ({ changes }, { wish }) => changes.preview(wish))],
  ['/changes/withdraw', change(CHANGE, ({ changes }, { wish }) => changes.withdraw(wish))],
  ['/changes/follow', change(FOLLOWED, ({ changes }, { wish, afterSeq }) => changes.follow(wish, afterSeq))],
  ['/v1/ledgers/requests', change(LOCAL_SEARCH, ({ admin }, search) => admin.searchRequests(search))],
  ['/deploys/review', change(REVIEW, ({ deploys }, { hash, again }) => deploys.review(hash, again))],
  ['/deploys/approve', change(PROGRAM, approveDeploy)],
  ['/backup', change(BACKUP, ({ backups }) => backups.start())],
  ['/v1/state/query', change(SHORT_QUERY, ({ admin }, request, signal) => admin.query(request, signal))],
  ['/v1/peers/connect', change(ADDRESS, ({ admin }, { address }) => admin.connectPeer(address))],
  ['/v1/peers/admit', change(PEER, ({ admin }, { peer }) => admin.admitGuest(peer))],
  ['/v1/peers/ban', change(PEER, ({ admin }, { peer }) => admin.banPeer({ peer }))],
  ['/v1/peers/unban', change(PEER, ({ admin }, { peer }) => admin.unbanPeer(peer))]
])

/** Finds what a GET request asks for. */
export function findRead(path: string): Read | undefined {
  const name = LEDGER_PATH.exec(path)?.[1]
  return name === undefined ? READS.get(path) : ({ admin }) => getLedger(admin, name)
}
