import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { brotliDecompressSync } from 'node:zlib'
import type { ContractEvent, HotPocketClientError } from '../../src/client/node.js'
import { MAIN } from './node-process.js'
import { findFreeRow } from './ports.js'
import type { Surface, UserQuestion } from './surface.js'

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
  /** The value that a private event holds, sealed for `USER`. */
  secret?: string
  /** The ledgers before the gap of absent/node4, and its jobs as `query` lists them. */
  absent?: { earlier: { first: number; last: number }[]; jobs: Record<string, unknown>[] }
  /** What receipt.json proves. */
  receipt?: { network: string; request: string; answer: string }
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
  { method: 'POST', path: '/v1/read', body: 'get' },
  { method: 'POST', path: '/v1/request', body: 'get' },
  { method: 'POST', path: '/v1/request?receipt', body: 'get' },
  { method: 'POST', path: '/v1/request', body: 'nonsense' }
]

/** The releases whose promises are tested, oldest first. Each is named by its minor version: '2' is release 0.2. */
export function listReleases(): string[] {
  const entries = readdirSync(RELEASES, { withFileTypes: true }).filter((entry) => entry.isDirectory())
  return entries.map(({ name }) => name).sort((one, other) => Number(one) - Number(other))
}

export function readReleaseFile(name: string, file: string): string {
  return readFileSync(new URL(`${name}/${file}`, RELEASES), 'utf8')
}

export const readReleaseSurface = (name: string) => JSON.parse(readReleaseFile(name, 'surface.json')) as Surface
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

export const tellOutcome = (call: Promise<unknown>): Promise<string> =>
  call.then(String, (error: HotPocketClientError) => error.code)
