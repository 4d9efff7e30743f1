import { readFile } from 'node:fs/promises'
import { request } from 'node:http'
import { join } from 'node:path'
import type { RecordedAnswer } from './surface.ts'

type Question = Omit<RecordedAnswer, 'shape'>

/** The public key of the second test vector of RFC 8032. */
const STRANGER = '3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c'

/** A user whose private key is all zeros. */
export const USER = { phrase: `${'abandon '.repeat(23)}art`, keyPrefix: '3b6a27bc' }

/** One request for each route of the admin socket but those below, in an order that leaves a network of four as it was. */
export const QUESTIONS: Question[] = [
  { method: 'GET', path: '/v1/id' },
  { method: 'GET', path: '/v1/recoveries' },
  { method: 'GET', path: '/v1/status' },
  { method: 'GET', path: '/v1/peers' },
  { method: 'GET', path: '/v1/state' },
  { method: 'GET', path: '/v1/state/roots/{root}' },
  { method: 'GET', path: '/v1/doctor' },
  { method: 'GET', path: '/v1/verify' },
  { method: 'GET', path: '/v1/verify/progress' },
  { method: 'GET', path: '/v1/ledgers' },
  { method: 'GET', path: '/v1/ledgers?from=1&count=3' },
  { method: 'GET', path: '/v1/ledgers/latest' },
  { method: 'GET', path: '/v1/ledgers/1' },
  { method: 'POST', path: '/v1/ledgers/search', body: { user: USER.keyPrefix, upwards: true } },
  { method: 'POST', path: '/v1/ledgers/requests', body: { count: 1 } },
  { method: 'POST', path: '/v1/state/query', body: { list: 'keys', limit: 1 } },
  { method: 'POST', path: '/v1/state/query', body: { list: 'jobs' } },
  { method: 'POST', path: '/v1/state/export', body: {} },
  { method: 'GET', path: '/v1/unl/removals/{peer}' },
  { method: 'POST', path: '/v1/ping', body: { peer: '{peer}', count: 2 } },
  { method: 'POST', path: '/v1/state/diff', body: { peer: '{peer}', files: true } },
  { method: 'POST', path: '/v1/export', body: { path: '{out}/ledgers', from: 2, to: 9 } },
  { method: 'POST', path: '/v1/export/stream', body: { from: 2, to: 9 } },
  { method: 'POST', path: '/v1/backup', body: { path: '{out}/backup', keys: false } },
  { method: 'POST', path: '/v1/backup', body: { path: '{out}/lenient', keys: false, allowMissingProgram: true } },
  { method: 'POST', path: '/v1/backup/stream', body: { keys: false } },
  // Three of four operators must approve it: it stays an approval, and is taken back.
  { method: 'POST', path: '/v1/wishes', body: { wish: { kind: 'remove-validator', key: '{peer}' } } },
  { method: 'GET', path: '/v1/unl' },
  { method: 'GET', path: '/v1/config' },
  { method: 'POST', path: '/v1/wishes', body: { wish: { kind: 'add-validator', key: '{peer}' } } },
  { method: 'POST', path: '/v1/wishes', body: { wish: { kind: 'set', name: 'threshold', value: 80 }, force: true } },
  { method: 'POST', path: '/v1/wishes', body: { wish: { kind: 'set', name: 'threshold', value: 67 } } },
  { method: 'POST', path: '/v1/peers/ban', body: { peer: '{peer}', reason: 'a test', seconds: 60 } },
  { method: 'POST', path: '/v1/peers/unban', body: { peer: '{peer}' } },
  { method: 'POST', path: '/v1/peers/connect', body: { address: '{address}' } },
  { method: 'POST', path: '/v1/peers/admit', body: { peer: STRANGER } },
  { method: 'GET', path: '/v1/guests' },
  { method: 'POST', path: '/v1/peers/expel', body: { peer: STRANGER } },
  { method: 'POST', path: '/v1/unl/add', body: { keys: [STRANGER] } },
  { method: 'POST', path: '/v1/wishes', body: { wish: { kind: 'remove-validator', key: STRANGER } } },
  { method: 'GET', path: '/v1/programs' },
  { method: 'POST', path: '/v1/programs/describe', body: { hash: '00'.repeat(32) } },
  { method: 'POST', path: '/v1/invitations', body: { key: '{peer}', expiresMs: Number.MAX_SAFE_INTEGER } },
  { method: 'POST', path: '/v1/invitations/revoke', body: {} },
  { method: 'POST', path: '/v1/votes/forget', body: { force: false } },
  { method: 'POST', path: '/v1/console', body: {} },
  { method: 'POST', path: '/v1/leave', body: {} }
]

/** A public key of age, for a backup that nobody opens. */
const RECIPIENT = 'age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p'

/** Requests to the node of office-network/, while the webhook of `books` fails. */
export const OFFICE_QUESTIONS: Question[] = [
  { method: 'GET', path: '/v1/status' },
  { method: 'GET', path: '/v1/integrations' },
  { method: 'POST', path: '/v1/webhooks/skip', body: { name: 'books' } },
  { method: 'POST', path: '/v1/webhooks/resume', body: { name: 'books', from: 1 } },
  {
    method: 'POST',
    path: '/v1/integrations/add',
    body: {
      name: 'shop',
      webhook: { url: '{receiver}', topics: ['a'], method: 'GET', headers: { b: 'c' }, reply: true }
    }
  },
  { method: 'POST', path: '/v1/integrations/renew', body: { name: 'shop', webhook: { dropHeaders: true } } },
  { method: 'POST', path: '/v1/integrations/export', body: { name: 'shop', to: STRANGER } },
  {
    method: 'POST',
    path: '/v1/integrations/edit',
    body: {
      name: 'shop',
      webhook: { api: true },
      newSecret: true,
      overlapMs: 3_600_000,
      unshare: true,
      dropWaiting: true
    }
  },
  { method: 'POST', path: '/v1/integrations/remove', body: { name: 'shop' } },
  { method: 'POST', path: '/v1/backup', body: { path: '{out}/kept', recipients: [RECIPIENT], keep: 1, prune: false } }
]

/** The values of the placeholders in braces. */
export type Place = Partial<Record<'peer' | 'address' | 'root' | 'out' | 'receiver', string>>

/** Reads the placeholders' values from a running network of `devnet --dir`. */
export async function readPlace(dir: string, out: string): Promise<Place> {
  const { pubkey, tcpport } = JSON.parse(await readFile(join(dir, 'node2', 'cfg', 'hp.cfg'), 'utf8')) as {
    pubkey: string
    tcpport: number
  }
  const { root } = (await sendRequest(join(dir, 'node1'), { method: 'GET', path: '/v1/state' })) as { root: string }
  return { peer: pubkey, address: `/ip4/127.0.0.1/tcp/${tcpport}`, root, out }
}

export function fillIn({ method, path, body }: Question, place: Place): Question {
  const text = JSON.stringify({ method, path, body })
  return JSON.parse(text.replace(/\{(\w+)\}/g, (whole, name: keyof Place) => place[name] ?? whole)) as Question
}

/** Queries a node as a third party's program would, without the library. Of JSON lines, it returns the first. */
export function sendRequest(nodeDir: string, { method, path, body }: Question): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const socketPath = join(nodeDir, 'hist', 'admin.sock')
    const headers = body === undefined ? {} : { 'content-type': 'application/json' }
    const call = request({ socketPath, method, path, headers, agent: false }, async (response) => {
      const text = Buffer.concat(await response.toArray()).toString()
      const isLines = response.headers['content-type']?.includes('ndjson') === true
      if (response.statusCode === 200) resolve(JSON.parse(isLines ? text.slice(0, text.indexOf('\n')) : text))
      else reject(new Error(`${method} ${path}: ${response.statusCode} ${text}`))
    })
    call.on('error', reject)
    call.end(body === undefined ? undefined : JSON.stringify(body))
  })
}
