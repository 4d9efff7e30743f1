import { QUIET_ROUNDTIME_MS } from '../../src/base/model/pace.ts'
import { adminRequest } from '../../src/operator/admin-api/index.ts'
import type { NodeProcess } from '../helpers/node-process.ts'
import { type ConnectOptions, User } from '../helpers/user.ts'
import { waitUntil } from '../helpers/wait.ts'
import { BaseCluster } from './base.ts'

/** While anything waits for a ledger, a quiet network closes one each second: see protocols/consensus.md. */
const REST_MS = 3000

/** A network of real processes. Whoever makes it has laid out the nodes' directories, and removes them. */
export class ProcessCluster extends BaseCluster<NodeProcess> {
  readonly dir: string
  readonly users: User[] = []

  constructor(dir: string, nodes: NodeProcess[], validators = nodes.length) {
    super(nodes, validators)
    this.dir = dir
  }

  get nowMs(): number {
    return Date.now()
  }

  /**
   * Waits until every running node has executed and committed all ledgers that are closed now.
   * An answer comes before the ledger that commits it, so call this before looking at agreed state or outputs.
   */
  async waitUntilSettled(): Promise<void> {
    const newest = await this.newestSeq()
    for (const node of this.nodes.filter(({ isRunning }) => isRunning)) {
      await this.waitUntil(`ledger ${newest} settled in ${node.dir}`, async () => {
        const status = await node.status()
        if (status?.outputsAwaited !== 0) return false
        // The execution of newest + 1 begins when the result of `newest` is in its place.
        const executed = status.lastExecution?.seq ?? 0
        if (executed !== newest) return executed > newest
        // A quiet network ends with a ledger that only commits the one before.
        if (status.seq > newest || status.pace.roundtimeMs < QUIET_ROUNDTIME_MS) return false
        const [tip] = await adminRequest(node.dir, `/v1/ledgers?from=${newest}&count=1`)
        return tip?.inputs === 0 && Date.now() - Date.parse(tip.time) > REST_MS
      })
    }
  }

  /** A user of node `index`; with the key pair of another user it is that user's second connection. */
  async connect(index: number, options: ConnectOptions & { as?: User } = {}): Promise<User> {
    const user = await User.connect([this.node(index).userUrl], {
      ...(options.as === undefined ? {} : { keyPair: options.as.keyPair }),
      reconnect: options.reconnect ?? false,
      notices: options.notices ?? [],
      from: options.from,
      context: () => this.describe()
    })
    this.users.push(user)
    return user
  }

  waitUntil<T>(what: string, condition: () => T | Promise<T>, timeoutMs?: number): Promise<NonNullable<T>> {
    return waitUntil(what, condition, {
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
      describe: () => this.describe()
    })
  }

  async close(): Promise<void> {
    await Promise.all(this.users.map((user) => user.close()))
    await this.stopAll()
    for (const node of this.nodes) node.killContract()
  }
}
