import { join } from 'node:path'
import { expect } from 'vitest'
import { ProcessCluster } from '../cluster/processes.ts'
import { callCli } from './call-cli.ts'
import { onCleanup } from './cleanup.ts'
import { makeTempDir } from './cluster.ts'
import { onFreePorts } from './node-dir.ts'
import type { NodeProcess } from './node-process.ts'

/** Runs a command that must succeed, and returns all that it has printed. */
export async function succeed(...args: string[]): Promise<{ stdout: string; stderr: string }> {
  const { code, stdout, stderr } = await callCli(args)
  expect(code, stderr).toBe(0)
  return { stdout, stderr }
}

/** A network that is made as the guides say, with `init`, `new`, `invite` and `join`, and so has their defaults. */
export class ProjectNetwork extends ProcessCluster {
  readonly project: string
  /** What the last `join` has printed. */
  joinOutput = ''

  private constructor(dir: string) {
    super(dir, [])
    this.project = join(dir, 'project')
  }

  static async create(template = 'node'): Promise<ProjectNetwork> {
    const network = new ProjectNetwork(await makeTempDir())
    await succeed('init', network.project, '--template', template)
    return network
  }

  /** Returns the first node's directory. */
  async found(name: string): Promise<string> {
    await succeed('new', join(this.dir, name), '--binary', this.project)
    return join(this.dir, name)
  }

  /** Returns the new node's directory. */
  async join(name: string, inviter: NodeProcess, flags: { invite?: string[]; join?: string[] } = {}): Promise<string> {
    const line = (await succeed('invite', inviter.dir, ...(flags.invite ?? []))).stdout.trim()
    const { stdout, stderr } = await succeed('join', join(this.dir, name), line, '--no-start', ...(flags.join ?? []))
    this.joinOutput = stdout + stderr
    return join(this.dir, name)
  }

  async start(dir: string, keys: object = {}): Promise<NodeProcess> {
    const node = await onFreePorts(dir, { upnp: 'off', reads: 'on', readtimeout: 60_000, ...keys })
    this.nodes.push(node)
    onCleanup(() => node.kill())
    await node.start()
    await node.waitFor('its ledgers', ({ sync, seq }) => sync === 'synced' && seq > 0, 180_000)
    return node
  }

  request(node: NodeProcess, body: string, query = ''): Promise<string> {
    return this.#call(node, `/v1/request${query}`, { method: 'POST', body })
  }

  read(node: NodeProcess, message: string): Promise<string> {
    return this.#call(node, `/v1/read?message=${encodeURIComponent(message)}`)
  }

  async #call(node: NodeProcess, path: string, init?: RequestInit): Promise<string> {
    const response = await fetch(node.userUrl.replace('ws', 'http') + path, init)
    const text = await response.text()
    expect(response.status, text).toBe(200)
    return text
  }
}
