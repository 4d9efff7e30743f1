/**
 * Everything that a signed-in operator can do, as docs/reference/monitoring.md, "Rights in the console", says.
 * No path or body is passed on to the admin API, so a route or an option that is added there does not appear here.
 */
import * as v from 'valibot'
import { LOG_FILES, type LogSource } from '../../base/logs/index.js'
import {
  FIELDS,
  LEDGER_SEARCH,
  parseBody,
  QUERY,
  REQUEST_SEARCH,
  SETTING_APPROVAL,
  searchLedgers,
  searchRequests,
  startQuery,
  VALIDATOR_APPROVALS
} from '../admin-api/requests.js'
import { getDoctor, getLedger, previewRemoval } from '../admin-api/routes.js'
import type { ConsoleSource } from './types.js'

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
const ADDRESS = v.strictObject({ address: FIELDS.address })
const PEER = v.strictObject({ peer: FIELDS.peer })
const PROGRAM = v.strictObject({ hash: FIELDS.hash })
const REVIEW = v.strictObject({ hash: FIELDS.hash, again: v.optional(v.boolean(), false) })
/** The node alone chooses the file, so that a session cannot put the node's key where it could fetch it. */
const BACKUP = v.strictObject({})
const SEARCH = v.pick(LEDGER_SEARCH, ['user', 'from'])
/** The console cannot raise a query's time limit. */
const SHORT_QUERY = v.pick(QUERY, ['sql', 'list', 'database', 'prefix', 'limit'])

const LEDGER_PATH = /^\/v1\/ledgers\/(.+)$/
const REMOVAL_PATH = /^\/v1\/unl\/removals\/([0-9a-f]{64})$/

const READS = new Map<string, Read>([
  ['/v1/config', ({ admin }) => ({ pending: admin.config().pending })],
  ['/v1/doctor', ({ admin }) => getDoctor(admin)],
  ['/v1/integrations', ({ admin }) => admin.integrations?.list() ?? []],
  ['/backup', ({ backups }) => backups.progress()],
  ...(Object.keys(LOG_FILES) as LogSource[]).map((name): [string, Read] => [
    `/logs/${name}`,
    (source) => source.log(name)
  ])
])

const CHANGES = new Map<string, Change>([
  ['/v1/wishes', ({ admin }, body) => admin.approve({ wish: parseBody(APPROVAL, body).wish })],
  ['/v1/ledgers/search', ({ admin }, body) => searchLedgers(admin, parseBody(SEARCH, body))],
  ['/v1/ledgers/requests', ({ admin }, body) => searchRequests(admin, parseBody(REQUEST_SEARCH, body))],
  [
    '/deploys/review',
    ({ deploys }, body) => {
      const { hash, again } = parseBody(REVIEW, body)
      return deploys.review(hash, again)
    }
  ],
  ['/deploys/approve', ({ deploys }, body) => deploys.approve(parseBody(PROGRAM, body).hash)],
  ['/deploys/withdraw', ({ deploys }, body) => deploys.withdraw(parseBody(PROGRAM, body).hash)],
  [
    '/backup',
    ({ backups }, body) => {
      parseBody(BACKUP, body)
      return backups.start()
    }
  ],
  ['/v1/state/query', ({ admin }, body, signal) => startQuery(admin, parseBody(SHORT_QUERY, body), signal)],
  ['/v1/peers/connect', ({ admin }, body) => admin.connectPeer(parseBody(ADDRESS, body).address)],
  ['/v1/peers/ban', ({ admin }, body) => admin.banPeer({ peer: parseBody(PEER, body).peer })],
  ['/v1/peers/unban', ({ admin }, body) => admin.unbanPeer(parseBody(PEER, body).peer)]
])

/** Finds what a GET request asks for. */
export function findRead(path: string): Read | undefined {
  const key = REMOVAL_PATH.exec(path)?.[1]
  if (key !== undefined) return ({ admin }) => previewRemoval(admin, key)
  const name = LEDGER_PATH.exec(path)?.[1]
  return name === undefined ? READS.get(path) : ({ admin }) => getLedger(admin, name)
}

/** Finds what a POST request asks for. */
export function findChange(path: string): Change | undefined {
  return CHANGES.get(path)
}
