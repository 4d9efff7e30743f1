/** The webhooks of a run: a receiver that fails at random, and operators who add them and resume them after a gap. */
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import { adminPost } from '../../../src/operator/admin-api/index.ts'
import type { IssuedIntegration } from '../../../src/operator/admin-api/integrations.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { HOST } from '../../helpers/ports.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { Random } from '../../sim/random.ts'
import type { ChaosNetwork } from '../network.ts'
import type { Timeline } from '../timeline.ts'
import type { Watch } from '../watch.ts'
import { post } from './callers.ts'
import type { createAsker } from './finals.ts'
import type { Operators } from './operators.ts'
import type { HookHistory, WebhookHistory } from './webhook-model.ts'

interface Behaviour {
  weight: number
  /** What the history calls it, if not by its name. */
  counts?: 'accepted'
  act(response: ServerResponse, body: string): void
}

/** Each failure costs a pause, so many more would keep the webhooks behind the users for good. */
const BEHAVIOURS: Record<string, Behaviour> = {
  accepted: { weight: 940, act: (response, body) => response.end(body) },
  late: { weight: 10, counts: 'accepted', act: (response, body) => setTimeout(() => response.end(body), 1500) },
  'status 500': { weight: 20, act: (response, body) => response.writeHead(500).end(body) },
  'status 429': { weight: 5, act: (response, body) => response.writeHead(429, { 'retry-after': '1' }).end(body) },
  redirect: { weight: 5, act: (response, body) => response.writeHead(307, { location: '/elsewhere' }).end(body) },
  reset: { weight: 19, act: (response) => response.socket?.resetAndDestroy() },
  hang: { weight: 1, act: () => {} }
}
const LOTS = Object.entries(BEHAVIOURS).flatMap(([name, { weight }]) => Array<string>(weight).fill(name))

interface Hook extends HookHistory {
  /** The node that has added it, and the one that shares it. */
  nodes: [NodeProcess, ...NodeProcess[]]
  secret: Buffer
}

export class Webhooks {
  private readonly network: ChaosNetwork
  private readonly operators: Operators
  private readonly timeline: Timeline
  private readonly patienceMs: number
  readonly histories: WebhookHistory[] = []
  /** The integration that two nodes share. */
  shared: { token: string; nodes: NodeProcess[] } | undefined
  readonly #hooks = new Map<string, Hook>()
  readonly #server = createServer((request, response) => void this.#receive(request, response))
  readonly #random: Random
  #responses = 0
  #restored: WebhookHistory['restored']
  /** Requests to a path that no operator has chosen. */
  readonly #strays: string[] = []

  constructor(network: ChaosNetwork, operators: Operators, timeline: Timeline, seed: number, patienceMs: number) {
    this.network = network
    this.operators = operators
    this.timeline = timeline
    this.patienceMs = patienceMs
    this.#random = new Random(seed * 4096 - 1024)
  }

  /** Each node sends all events. The first and the last also send replies, and share one more integration. */
  async add(): Promise<void> {
    await once(this.#server.listen(0, HOST), 'listening')
    const { nodes } = this.network
    for (const [index, node] of nodes.entries()) {
      await this.#addHook(node, `all${index}`, false)
      if (index === 0 || index === nodes.length - 1) await this.#addHook(node, `replies${index}`, true)
    }
    if (nodes.length < 2) return
    const [first, last] = [this.network.node(0), this.network.node(nodes.length - 1)]
    this.shared = { token: await this.#addHook(first, 'shared', true, last), nodes: [first, last] }
  }

  /** Returns the token. */
  async #addHook(node: NodeProcess, name: string, replies: boolean, partner?: NodeProcess): Promise<string> {
    const url = `http://${HOST}:${(this.#server.address() as AddressInfo).port}/${name}`
    const flags = ['--webhook', url, '--topic', 'ask/*', ...(replies ? ['--reply'] : ['--topic', 'write/*'])]
    const issued = await this.operators.command<IssuedIntegration>('integration', 'add', node.dir, name, ...flags)
    const secret = Buffer.from((issued.secret as string).slice('whsec_'.length), 'base64')
    this.#hooks.set(`/${name}`, {
      name,
      key: issued.publicKey,
      replies,
      steps: [],
      nodes: partner ? [node, partner] : [node],
      isShared: partner !== undefined,
      secret
    })
    if (partner !== undefined) {
      const exported = await adminPost(
        node.dir,
        '/v1/integrations/export',
        { name, to: partner.publicKey },
        { timeoutMs: this.patienceMs }
      )
      await adminPost(partner.dir, '/v1/integrations/import', exported, { timeoutMs: this.patienceMs })
    }
    const headers = { Authorization: `Bearer ${issued.token}` }
    const listens = async () => (await post(node, 'request', `listen ${name}`, 60_000, headers)).kind === 'answered'
    await waitUntil(`${name} to listen`, listens, { timeoutMs: this.patienceMs })
    return issued.token
  }

  async #receive(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const hook = this.#hooks.get(request.url ?? '')
    if (hook === undefined) this.#strays.push(request.url ?? '')
    const pid = hook?.nodes[0].isRunning ? hook.nodes[0].pid : undefined
    // A node may be killed in the middle of its request.
    const payload = await text(request).catch(() => null)
    if (hook === undefined || payload === null) return void response.destroy()
    const { 'webhook-id': id = '', 'webhook-timestamp': time, 'webhook-signature': signature } = request.headers
    const isSigned =
      signature === `v1,${createHmac('sha256', hook.secret).update(`${id}.${time}.${payload}`).digest('base64')}`
    const { type: topic, data: position, seq } = JSON.parse(payload)
    const [name, body] = [this.#random.pick(LOTS), `r${++this.#responses}`]
    const { counts = name, act } = BEHAVIOURS[name] as Behaviour
    hook.steps.push({ id: String(id), topic, position, seq, isSigned, pid: pid ?? 0, response: counts, body })
    act(response, body)
  }

  /** Does what `status` advises for each stopped webhook. Returns the ledger up to which all have delivered. */
  async resumeStopped(): Promise<number> {
    let least = Infinity
    for (const { name, nodes, steps } of this.#hooks.values()) {
      const [node] = nodes
      const all = await Promise.all(
        nodes.map(async (each) => (await each.status())?.webhooks?.find((hook) => hook.name === name))
      )
      const [status] = all
      least = Math.min(least, ...all.map((each) => each?.seq ?? 0))
      // A shared webhook must get past a gap by itself, if one of its nodes has the ledgers.
      if (status === undefined || all.some((each) => each?.state !== 'stopped')) continue
      const { lastError, resumeFrom: from } = status
      if (from === null) throw new Error(`the webhook ${name} has stopped, and names no ledger: ${lastError?.reason}`)
      this.timeline.tell(`webhook ${name}: stopped after ledger ${status.seq} (${lastError?.code}), resumes at ${from}`)
      steps.push({ stop: lastError?.code ?? '', after: status.seq, from })
      await this.operators.command('integration', 'resume', node.dir, name, '--from', String(from))
    }
    return least
  }

  /**
   * Waits until every node says that its webhooks have caught up, and ends this history.
   *
   * @param due how many writes are known to have run
   */
  async finish(watch: Watch, due: number, { ask, askLog }: ReturnType<typeof createAsker>): Promise<WebhookHistory> {
    const first = this.network.node(0)
    const seq = Math.max(watch.newest, (await first.status())?.seq ?? 0)
    let [reached, sinceMs] = [0, performance.now()]
    for (let least = 0; least < seq; least = await this.resumeStopped()) {
      if (least > reached) [reached, sinceMs] = [least, performance.now()]
      if (performance.now() > sinceMs + this.patienceMs) watch.fail(`a webhook stays at ledger ${reached} of ${seq}`)
      watch.check()
      // An idle network would take long to close the next ledger.
      await ask(first, 'request', 'order final 0 1')
      await delay(1000)
    }
    if (this.#strays.length > 0) throw new Error(`a node has called ${this.#strays[0]}, which no operator has chosen`)
    // Late writes may still run. So each list is taken before the one that must explain it.
    const log = await askLog(first, 'request', 'replies')
    const hooks = [...this.#hooks.values()].map(({ nodes, secret, steps, ...hook }) => ({
      ...hook,
      steps: [...steps]
    }))
    const order = await askLog(first, 'request')
    const replies = log.map((entry) => ({ key: entry.slice(0, 64), ...JSON.parse(entry.slice(64)) }))
    const history = { hooks, replies, order, due, ...(this.#restored && { restored: this.#restored }) }
    this.histories.push(history)
    this.timeline.tell(`the webhooks have delivered ${due} events, and ${replies.length} replies have run`)
    return history
  }

  /** Begins the history of the restored network, while all nodes are stopped. */
  restoredTo(seq: number): void {
    const hooks = [...this.#hooks.values()].map(({ nodes, secret, steps, ...hook }) => ({
      ...hook,
      steps: steps.splice(0)
    }))
    this.#restored = { before: { ...(this.histories[0] as WebhookHistory), hooks }, seq }
  }

  async close(): Promise<void> {
    this.#server.closeAllConnections()
    await new Promise((done) => this.#server.close(done))
  }
}
