/**
 * Everything that a signed-in operator can do, as docs/reference/monitoring.md, "Rights in the console", says.
 * No path or body is passed on to the admin API, so a route or an option that is added there does not appear here.
 */
import * as v from 'valibot'
import { LOG_FILES, type LogSource } from '../../base/logs/index.js'
import { AdminError } from '../admin-api/errors.js'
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
import { getLedger } from '../admin-api/routes.js'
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
const SEARCH = v.pick(LEDGER_SEARCH, ['user', 'from'])
const LOCAL_SEARCH = v.strictObject({
  ...REQUEST_SEARCH.entries,
  timeZone: v.optional(v.pipe(v.string(), v.check(isTimeZone, 'this node does not know that time zone')))
})
/** The console cannot raise a query's time limit. */
const SHORT_QUERY = v.pick(QUERY, ['sql', 'list', 'database', 'prefix', 'limit'])

const LEDGER_PATH = /^\/v1\/ledgers\/(.+)$/

function isTimeZone(timeZone: string): boolean {
  try {
    return Boolean(new Intl.DateTimeFormat('en', { timeZone }))
  } catch {
    return false
  }
}

const READS = new Map<string, Read>([
  ['/doctor', (source) => source.doctor()],
  ['/v1/integrations', ({ admin }) => admin.integrations?.list() ?? []],
  ['/backup', ({ backups }) => backups.progress()],
  ...(Object.keys(LOG_FILES) as LogSource[]).map((name): [string, Read] => [
    `/logs/${name}`,
    (source) => source.log(name)
  ])
])

const CHANGES = new Map<string, Change>([
  ['/v1/wishes', ({ admin }, body) => admin.approve({ wish: parseBody(APPROVAL, body).wish })],
  ['/changes/preview', ({ changes }, body) => changes.preview(parseBody(APPROVAL, body).wish)],
  ['/changes/withdraw', ({ changes }, body) => changes.withdraw(parseBody(CHANGE, body).wish)],
  [
    '/changes/follow',
    ({ changes }, body) => {
      const { wish, afterSeq } = parseBody(FOLLOWED, body)
      return changes.follow(wish, afterSeq)
    }
  ],
  ['/v1/ledgers/search', ({ admin }, body) => searchLedgers(admin, parseBody(SEARCH, body))],
  ['/v1/ledgers/requests', ({ admin }, body) => searchRequests(admin, parseBody(LOCAL_SEARCH, body))],
  [
    '/deploys/review',
    ({ deploys }, body) => {
      const { hash, again } = parseBody(REVIEW, body)
      return deploys.review(hash, again)
    }
  ],
  [
    '/deploys/approve',
    ({ deploys, backups }, body) => {
      const { hash } = parseBody(PROGRAM, body)
      if (backups.progress().state === 'running') throw new AdminError('refused', 'a backup is being made: wait for it')
      return deploys.approve(hash)
    }
  ],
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
  const name = LEDGER_PATH.exec(path)?.[1]
  return name === undefined ? READS.get(path) : ({ admin }) => getLedger(admin, name)
}

/** Finds what a POST request asks for. */
export function findChange(path: string): Change | undefined {
  return CHANGES.get(path)
}
