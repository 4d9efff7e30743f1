/** What the tests of Compose and Kubernetes both do with four validators that run the counter of `hp-p2p init`. */
import { join } from 'node:path'
import { expect } from 'vitest'
import { adminRequest, type NodeStatus } from '../../../src/operator/admin-api/index.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { REPOSITORY } from './docker.ts'
import { type Lab, LONG } from './lab.ts'

export const ALL = [0, 1, 2, 3]
const LOAD_EVERY_MS = 1000

/**
 * Sends each line as a request to the nodes that its arguments name, and prints the answers. By WebSocket, the client
 * library resends what is lost. By HTTP, connections are kept alive, and nothing is ever retried.
 */
const USER = `
import { createInterface } from 'node:readline'
import { HotPocketClient } from ${JSON.stringify(join(REPOSITORY, 'dist/library/client.js'))}
const urls = process.argv.slice(1)
const client = urls[0].startsWith('ws') ? await HotPocketClient.connect(urls) : null
const post = async (body) => (await (await fetch(urls[0] + '/v1/request', { method: 'POST', body })).text()).trim()
const answers = []
for await (const line of createInterface(process.stdin)) answers.push((client?.request(line) ?? post(line)).then(console.log))
await Promise.all(answers)
await client?.close()
`

/** How an engine reaches the node with an index. */
interface Access {
  exec(index: number): string[]
  logs(index: number): string[]
  volume(index: number): string | Promise<string>
}

export class Validators {
  readonly lab: Lab
  readonly access: Access
  /** The counter, by the answers that users have got. */
  total = 0

  constructor(lab: Lab, access: Access) {
    this.lab = lab
    this.access = access
  }

  exec = (index: number, ...words: string[]): Promise<string> => this.lab.run(...this.access.exec(index), ...words)
  logs = async (index: number): Promise<string> => (await this.lab.attempt(this.access.logs(index))).output

  async waitForLog(index: number, words: string): Promise<void> {
    const describe = () => this.logs(index)
    await waitUntil(`node ${index} says "${words}"`, async () => (await describe()).includes(words), {
      ...LONG,
      describe
    })
  }

  client = (index: number, ...words: string[]): Promise<string> =>
    this.exec(index, 'hp-p2p', 'client', 'ws://127.0.0.1:8080', '--timeout', '120', ...words)

  /** Asks the socket on the node's volume, which costs far less than a command in its container. */
  async status(index: number): Promise<NodeStatus | null> {
    try {
      return await adminRequest(join(await this.access.volume(index), 'node'), '/v1/status')
    } catch {
      return null
    }
  }

  waitFor(index: number, what: string, isSo: (status: NodeStatus) => boolean): Promise<NodeStatus> {
    const look = async () => {
      const status = await this.status(index)
      return status !== null && isSo(status) ? status : null
    }
    const describe = () => this.logs(index)
    return waitUntil(`node ${index} ${what}`, look, { ...LONG, describe })
  }

  /** Waits until a node is in sync and sees every validator vote, and returns what identifies it. */
  async waitUntilWell(index: number): Promise<Pick<NodeStatus, 'publicKey' | 'fullNetworkId'>> {
    const isWell = ({ sync, notVoting, quorum }: NodeStatus) =>
      sync === 'synced' && notVoting?.length === 0 && quorum.present === 4
    const { publicKey, fullNetworkId } = await this.waitFor(index, 'is well', isWell)
    return { publicKey, fullNetworkId }
  }

  async waitUntilAllAreWell() {
    const identities = []
    for (const index of ALL) identities.push(await this.waitUntilWell(index))
    return identities
  }

  waitUntilAbstaining(index: number): Promise<NodeStatus> {
    return this.waitFor(index, 'abstains', ({ notVoting = [], publicKey }) =>
      notVoting.some((each) => each.publicKey === publicKey && each.found.includes('journal is gone'))
    )
  }

  async add(index: number): Promise<void> {
    expect(await this.client(index, '--request', 'add 1')).toBe(String(++this.total))
  }

  /** Sends requests all through `work`. Each must be answered, and must have run once. */
  async underLoad(urls: string[], work: () => Promise<unknown>): Promise<void> {
    const { child, outcome } = this.lab.begin([process.execPath, '--input-type=module', '--eval', USER, ...urls])
    const expected: number[] = []
    const timer = setInterval(() => {
      expected.push(++this.total)
      child.stdin?.write('add 1\n')
    }, LOAD_EVERY_MS)
    try {
      await work()
    } finally {
      clearInterval(timer)
      child.stdin?.end()
    }
    const { code, stdout, output } = await outcome
    const answers = stdout.split('\n').map(Number)
    expect(code, output.slice(-3000)).toBe(0)
    expect(stdout.split('\n').filter((line) => !/^\d+$/.test(line))).toEqual([])
    expect(answers.sort((a, b) => a - b)).toEqual(expected)
    if (process.env.HP_DEBUG) process.stderr.write(`${expected.length} requests were answered\n`)
  }

  /** Nodes log a validator that signs two messages for one step. */
  async expectNoDoubleVote(): Promise<void> {
    for (const index of ALL) expect(await this.logs(index)).not.toContain('signed two')
  }

  async expectClosed(): Promise<void> {
    const words = ['hp-p2p', 'join', '/tmp/stranger', '127.0.0.1:22860', '--no-start', '--wait', '1']
    for (const index of ALL) await expect(this.exec(index, ...words)).rejects.toThrow('closed network')
  }
}
