/** The two places where a program runs: alone, and under the adapter on real nodes. */
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdir } from 'node:fs/promises'
import { messageOf } from '../../src/base/util/thrown.ts'
import { GalleryNetwork } from '../gallery/network.ts'
import { findFreePort, findFreeRow, HOST } from '../helpers/ports.ts'
import { waitUntil } from '../helpers/wait.ts'
import { commandOf, type Program, run } from './programs.ts'
import { type Call, isPage, isRead } from './visit.ts'

const PATIENCE_MS = 120_000

export interface Reply {
  status: number
  body: string
  /** A read server has given it. */
  wasRead?: boolean
}

export type Send = (call: Pick<Call, 'method' | 'target'>) => Promise<Reply>

/** Runs the program in `stateDir` during `use`. No fault happens to it. */
export async function withBare<T>(
  program: Program,
  { bin, stateDir }: { bin: string; stateDir: string },
  use: (send: Send) => Promise<T>
): Promise<T> {
  await mkdir(stateDir)
  const port = await findFreePort()
  const [command, ...args] = commandOf(program, bin, port)
  const env = { PYTHONDONTWRITEBYTECODE: '1' }
  const child = spawn(command, args, { cwd: stateDir, env, detached: true, stdio: ['ignore', 'ignore', 'inherit'] })
  await once(child, 'spawn')
  const exited = once(child, 'exit')
  // The group has the server's workers too.
  const kill = () => child.exitCode === null && process.kill(-Number(child.pid), 'SIGKILL')
  process.once('exit', kill)
  const send: Send = async ({ method, target }) => {
    const response = await fetch(`http://${HOST}:${port}${target}`, { method })
    return { status: response.status, body: await response.text() }
  }
  try {
    await waitUntil('the bare program listens', () => {
      if (child.exitCode !== null) throw new Error(`the bare program ended with ${child.exitCode}`)
      return send({ method: 'GET', target: '/list' }).catch(() => null)
    })
    const result = await use(send)
    // A timer may have yet to save.
    await send({ method: 'POST', target: '/flush' })
    return result
  } finally {
    process.off('exit', kill)
    kill()
    await exited
  }
}

/** Runs the project on nodes during `use`. The program `main` lays the network out, so the adapter is its own. */
export async function withNodes<T>(
  { project, dir, nodes, main }: { project: string; dir: string; nodes: number; main: string },
  use: (network: GalleryNetwork) => Promise<T>
): Promise<T> {
  const basePort = await findFreeRow(nodes * 10)
  const options = ['--nodes', nodes, '--contract', project, '--dir', dir, '--base-port', basePort, '--timeout', 120]
  await run(process.execPath, [main, 'devnet', '--once', ...options.map(String)])
  return await GalleryNetwork.run({ dir, nodes, main }, use)
}

/** A careful user, as docs/http.md describes one: it repeats a request under one key, and reads its own writes. */
export class Caller {
  private readonly network: GalleryNetwork
  #newestLedger = 0

  constructor(network: GalleryNetwork) {
    this.network = network
  }

  async send(call: Call): Promise<Reply> {
    const { method, target, node } = call
    const key = `${Math.floor(Date.now() / 1000)}-${randomUUID()}`
    const headers = new Headers([isRead(call) ? ['hp-after', String(this.#newestLedger)] : ['idempotency-key', key]])
    if (isPage(call)) headers.set('idempotency-key', key)
    let last = ''
    const attempt = async (): Promise<Reply | null> => {
      try {
        const signal = AbortSignal.timeout(PATIENCE_MS)
        const response = await fetch(this.network.originOf(node) + target, { method, headers, signal })
        const wasRead = response.headers.get('x-readonly') === '1'
        const reply = { status: response.status, body: await response.text(), wasRead }
        this.#newestLedger = Math.max(this.#newestLedger, Number(response.headers.get('hp-ledger')))
        last = `${reply.status} ${reply.body}`
        // The programs never answer with these, so they come from a node or a server that is not ready.
        return reply.status === 503 || reply.status === 504 ? null : reply
      } catch (error) {
        last = messageOf(error)
        return null
      }
    }
    return await waitUntil(`an answer to ${method} ${target}`, attempt, {
      timeoutMs: PATIENCE_MS,
      describe: () => last
    })
  }
}
