import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { brotliDecompressSync } from 'node:zlib'
import type { WebhookStatus } from '../../src/base/model/webhook.ts'
import type { ContractEvent, HotPocketClientError } from '../../src/client/node.ts'
import { adminRequest, type BackupResult, type BackupStatus } from '../../src/operator/admin-api/index.ts'
import type { IssuedIntegration } from '../../src/operator/admin-api/integrations.ts'
import type { BackupProgress } from '../../src/operator/web-console/types.ts'
import { runJson } from './cli.ts'
import { MAIN } from './node-process.ts'
import { findFreePort, findFreeRow, HOST } from './ports.ts'
import { installFromCondaForge } from './sqlite-builds.ts'
import type { Surface, UserQuestion } from './surface.ts'
import { waitUntil } from './wait.ts'

const RELEASES = new URL('../fixtures/releases/', import.meta.url)

/** What the stored network of a release holds. */
export interface Sample {
  lastLedger: number
  /** The last ledger of ledgers.hpl. */
  exported: number
  /** Inputs that change nothing, and their answers. */
  answers: Record<string, string>
  /** All events of the stored ledgers. */
  events?: ContractEvent[]
  /** Tickets of stored requests, each with its answer or its error's code. */
  outcomes?: Record<string, string>
  /** The keys that the first node has admitted. */
  guests?: string[]
  /** The random bytes that the program of adapted-network/ has stored. */
  throws?: string
  /** What the tool of command-network/ lists. */
  items?: string
  /** The value that a private event holds, sealed for `USER`. */
  secret?: string
  /** The ledgers before the gap of absent/node4, and its jobs as `query` lists them. */
  absent?: { earlier: { first: number; last: number }[]; jobs: Record<string, unknown>[] }
  office?: Office
  /** The key of vault/node1, its private files by their paths, and what its status said of backups. */
  vault?: { publicKey: string; privateFiles: Record<string, string>; backup: BackupStatus }
  /** What the contract of backfill-network/ answers, the name of its first node, and the first ledger of its second. */
  backfill?: { networkId: string; greeting: string; name: string; firstSeq: number }
  /** What the contract of notary-network/ lists, the console's backup at its first node, and the key of the node that waits. */
  notary?: { deeds: unknown[]; consoleBackup: string; waitingKey: string }
  /** `secret`, sealed for a key that is lost, and the share that lets `USER` open it. */
  shared?: { sealed: string; share: string }
  /** What the web server of server-network/ has saved. */
  lateNotes?: string
  /** The modification time that it sees for that file. */
  savedMs?: number
  /** What receipt.json proves. */
  receipt?: { network: string; request: string; answer: string }
}

/** The content of a file that somebody has put into the state of command-network/. */
export const STRAY = 'put here by hand'

/** What the node of office-network/ holds. */
export interface Office {
  /** `erp` only calls. The webhook of `books` fails, that of `rates` replies, and that of `closed` has got a 410. */
  integrations: Record<'erp' | 'books' | 'rates' | 'closed', IssuedIntegration>
  /** The origin of the webhooks' URLs. Nothing listens there any more, so a test puts its own in. */
  origin: string
  /** The id of the event at which `books` fails. It has got the one before. */
  waitingEvent: string
  /** The time in seconds from which the job has missed its runs. */
  stopped: number
  /** The new and the previous secret of `pay`, whose call of an API waits. */
  paySecrets?: string[]
  /** After so many attempts, `pay` gives a call up. */
  payAttempts?: number
  /** The other node of `erp`, and the export for it. */
  shared?: { partner: string; text: string }
}

export interface RunningNetwork {
  userUrls: string[]
  pids: number[]
  stop(): Promise<void>
}

/** Requests to the users' port of the stored counter. Each is answered with JSON, and changes nothing. */
export const USER_QUESTIONS: UserQuestion[] = [
  { method: 'GET', path: '/v1/info' },
  { method: 'GET', path: '/v1/read?message=get' },
  { method: 'GET', path: '/v1/read?message=get&stale' },
  { method: 'POST', path: '/v1/read', body: 'get' },
  { method: 'POST', path: '/v1/request', body: 'get' },
  { method: 'POST', path: '/v1/request?receipt', body: 'get' },
  { method: 'POST', path: '/v1/request', body: 'nonsense' },
  { method: 'GET', path: '/v1/events?topics=whispered' }
]

/** The releases whose promises are tested, oldest first. Each is named by its minor version: '2' is release 0.2. */
export function listReleases(): string[] {
  const entries = readdirSync(RELEASES, { withFileTypes: true }).filter((entry) => entry.isDirectory())
  return entries.map(({ name }) => name).sort((one, other) => Number(one) - Number(other))
}

export function readReleaseFile(name: string, file: string): string {
  return readFileSync(new URL(`${name}/${file}`, RELEASES), 'utf8')
}

/** Only the newest recorded release has a surface, because only its programs must keep working. */
export const readReleaseSurface = () =>
  JSON.parse(readReleaseFile(listReleases().at(-1) as string, 'surface.json')) as Surface
export const readReleaseSample = (name: string) => JSON.parse(readReleaseFile(name, 'sample.json')) as Sample

/** Puts what a release has written into `dir`: network/, ledgers.hpl, node2.hpb, and what its README lists. */
export async function unpackRelease(name: string, dir: string, archive = 'files'): Promise<void> {
  await mkdir(dir, { recursive: true })
  const input = brotliDecompressSync(readFileSync(new URL(`${name}/${archive}.tar.br`, RELEASES)))
  const { status, stderr } = spawnSync('tar', ['-x', '--no-same-owner', '-C', dir], { input })
  if (status !== 0) throw new Error(`tar: ${stderr}`)
}

/** Runs `devnet` until all nodes take inputs. `onStart` gets the way to stop it, also for a start that fails. */
export async function startDevnet(
  args: string[],
  onStart: (stop: () => Promise<void>) => void,
  main = MAIN
): Promise<RunningNetwork> {
  const port = await findFreeRow(33)
  const child = spawn(process.execPath, [main, 'devnet', ...args, '--base-port', String(port), '--json'], {
    stdio: ['ignore', 'pipe', 'inherit']
  })
  const ended = once(child, 'exit')
  const stop = async (): Promise<void> => {
    child.kill('SIGTERM')
    await ended
  }
  onStart(stop)
  let said = ''
  for await (const chunk of child.stdout.iterator({ destroyOnReturn: false })) {
    said += chunk
    if (said.endsWith('\n}\n')) break
  }
  const { nodes } = JSON.parse(said) as { nodes: { userUrl: string; pid: number }[] }
  return { userUrls: nodes.map(({ userUrl }) => userUrl), pids: nodes.map(({ pid }) => pid), stop }
}

export async function askOverHttp(userUrl: string, { method, path, body }: UserQuestion) {
  const response = await fetch(new URL(path, userUrl.replace(/^ws/, 'http')), { method, body })
  return { status: response.status, value: (await response.json()) as unknown }
}

/** Calls as an integration, and returns the answer. */
export async function askWithToken(userUrl: string, token: string, path: string, body: string, method = 'POST') {
  const headers = { authorization: `Bearer ${token}` }
  const response = await fetch(new URL(path, userUrl.replace(/^ws/, 'http')), { method, body, headers })
  if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${await response.text()}`)
  return await response.text()
}

export function awaitWebhook(node: string, name: string, wanted: Partial<WebhookStatus>): Promise<WebhookStatus> {
  let found: WebhookStatus | undefined
  const find = async () => {
    found = (await adminRequest(node, '/v1/status')).webhooks?.find((each) => each.name === name)
    return Object.entries(wanted).every(([key, value]) => found?.[key as keyof WebhookStatus] === value) ? found : null
  }
  return waitUntil(`the webhook of ${name} has ${JSON.stringify(wanted)}`, find, {
    describe: () => JSON.stringify(found)
  })
}

/** Does what the console's button "Make a backup" does. */
export async function backUpInConsole(node: string): Promise<BackupResult> {
  const link = new URL((await runJson<{ url: string }>(['console', node])).url)
  async function call<Answer>(method: string, path: string, token: string): Promise<Answer> {
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
    const response = await fetch(new URL(`/api${path}`, link), {
      method,
      headers,
      body: method === 'POST' ? '{}' : null
    })
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${await response.text()}`)
    return (await response.json()) as Answer
  }
  const { session } = await call<{ session: string }>('POST', '/sign-in', /[\w-]+$/.exec(link.hash)?.[0] ?? '')
  await call('POST', '/backup', session)
  const progress = await waitUntil('the backup', async () => {
    const found = await call<BackupProgress>('GET', '/backup', session)
    return found.state === 'running' ? null : found
  })
  if (progress.state !== 'done') throw new Error(JSON.stringify(progress))
  return progress.result
}

/** Returns the arguments with which `dir` joins the network of the running `node`. */
export async function joinArguments(dir: string, node: string): Promise<string[]> {
  const { tcpport } = JSON.parse(readFileSync(join(node, 'cfg', 'hp.cfg'), 'utf8')) as { tcpport: number }
  const ports = ['--peerport', `${await findFreePort()}`, '--pubport', `${await findFreePort()}`]
  return ['join', dir, `/ip4/${HOST}/tcp/${tcpport}`, '--name', 'newcomer', ...ports]
}

/** Returns the variables with which rclone is found, takes `offsite:` for this folder, and reads no configuration. */
export const offsiteAt = async (folder: string) => ({
  PATH: `${await installFromCondaForge('rclone')}/bin:${process.env.PATH}`,
  RCLONE_CONFIG: '/dev/null',
  RCLONE_CONFIG_OFFSITE_TYPE: 'alias',
  RCLONE_CONFIG_OFFSITE_REMOTE: folder
})

/** Returns the variables with which restic is found, and opens the repository in this folder. */
export const resticAt = async (folder: string) => ({
  PATH: `${await installFromCondaForge('restic')}/bin:${process.env.PATH}`,
  RESTIC_REPOSITORY: folder,
  RESTIC_PASSWORD: 'for tests alone',
  RESTIC_CACHE_DIR: `${folder}-cache`
})

/** Asks the server of server-network/ for the time of its file, and for the names of the headers that reach it. */
export async function askLateServer(userUrl: string) {
  const response = await fetch(`${userUrl.replace(/^ws/, 'http')}/about`, {
    method: 'POST',
    headers: { order_id: '7' }
  })
  return (await response.json()) as { savedMs: number; headers: string[] }
}

export const tellOutcome = (call: Promise<unknown>): Promise<string> =>
  call.then(String, (error: HotPocketClientError) => error.code)
