import { configHashOf, EMPTY_OUTPUTS_ROOT, genesisLedger, networkIdOf } from '../../../../../src/base/codec/index.ts'
import type { Signer } from '../../../../../src/base/crypto/index.ts'
import type { ConfigApproval, ConsensusConfig, Genesis, Ledger } from '../../../../../src/base/model/index.ts'
import { isFulfilled } from '../../../../../src/consensus/approvals.ts'
import { tipOf } from '../../../../../src/consensus/close-ledger.ts'
import { PendingInputs } from '../../../../../src/engine/mempool/pending-inputs.ts'
import { ConsensusDriver } from '../../../../../src/engine/replication/driver/consensus-driver.ts'
import { type Forward, isInTime } from '../../../../../src/engine/replication/driver/forward-book.ts'
import { Journal } from '../../../../../src/engine/replication/driver/journal.ts'
import type { ProposalContent } from '../../../../../src/engine/replication/driver/proposal-content.ts'
import { ProposalPool } from '../../../../../src/engine/replication/driver/proposal-pool.ts'
import { FORWARD_SERVICES, Forwarding } from '../../../../../src/engine/replication/forwarding/forwarding.ts'
import { encodeForwardAnswer } from '../../../../../src/engine/replication/forwarding/wire.ts'
import { ProposalSource } from '../../../../../src/engine/replication/inputs/proposal-source.ts'
import { type Network, RequestError, type RequestHandler } from '../../../../../src/network/index.ts'
import { IDLE_PARTNERS } from '../../../../helpers/driver-parts.ts'
import { MemoryFile } from '../../../../helpers/memory-file.ts'
import { log, makeSigner, TestUser } from './helpers.ts'

const TIMEOUTS = { proposeMs: 300, prevoteMs: 300, precommitMs: 300, stepMs: 100, maxMs: 2000, resendMs: 500 }

/** A node without disk, contract and sockets: consensus, pool and forwarding are the real ones. */
export class SmallNode {
  readonly signer: Signer
  readonly world: SmallNetwork
  readonly pending = new PendingInputs()
  readonly pool: ProposalPool
  readonly ledgers: Ledger[]
  readonly file = new MemoryFile()
  readonly handlers = new Map<string, RequestHandler>()
  readonly listeners = new Map<string, ((event: { publicKey: string }) => void)[]>()
  readonly users: TestUser[] = []
  /** What its operator approves. */
  approvals: ConfigApproval[] = []
  /** It proposes every forward that it has ever seen, for as long as proposals with it are not refused. */
  isReplayer = false
  /** It says that it takes what observers hand to it, and drops it. */
  isDropper = false
  /** It votes, and never finishes an execution in time. */
  isSlow = false
  isUp = true
  agreed: ConsensusConfig
  driver!: ConsensusDriver
  forwarding!: Forwarding
  source!: ProposalSource
  readonly #stopping = new AbortController()
  readonly #replayed = new Map<string, Forward>()

  constructor(signer: Signer, world: SmallNetwork) {
    this.signer = signer
    this.world = world
    this.agreed = world.genesis.config
    this.ledgers = [genesisLedger(world.genesis)]
    this.pool = new ProposalPool({
      networkId: world.networkId,
      signer,
      log,
      inputBytes: () => this.agreed.ledgerInputBytes,
      fetch: async (hashes, from) =>
        hashes.flatMap((hash) => from.flatMap((key) => world.node(key)?.pool.whole(hash) ?? []).slice(0, 1))
    })
  }

  get key(): string {
    return this.signer.publicKey
  }

  get texts(): string[] {
    return this.ledgers.flatMap(({ inputs }) => inputs.map(({ content }) => Buffer.from(content).toString()))
  }

  async start(): Promise<void> {
    const { networkId } = this.world
    const { journal, records } = await Journal.open(this.file, networkId, this.key)
    const ownApprovals = () => this.approvals.filter((approval) => !isFulfilled(approval, this.agreed))
    this.driver = await ConsensusDriver.create(
      {
        networkId,
        signer: this.signer,
        chain: this,
        tip: tipOf(this.ledgers.at(-1) as Ledger, this.ledgers.slice(0, -1)),
        journal,
        abstentionReasons: [],
        pool: this.pool,
        log,
        timeouts: TIMEOUTS,
        maxGossipBytes: 1024 * 1024,
        peers: { relaysGossip: false, repeatTo: () => {}, publish: (_, bytes) => this.world.publish(this.key, bytes) },
        approvals: {
          get own() {
            return ownApprovals()
          },
          hear: () => {}
        },
        lifecycle: { fail: (error) => this.world.failures.push(error as Error) }
      },
      records
    )
    const users = {
      pending: this.pending,
      connected: () => this.users.map(({ entry }) => entry).sort((a, b) => (a.key < b.key ? -1 : 1)),
      ledgerClosed: ({ inputs }: Ledger) => this.pending.ledgerClosed(inputs)
    }
    const parts = { users, chain: this, driver: this.driver }
    this.forwarding = new Forwarding({
      networkId,
      signer: this.signer,
      network: this.#network(),
      log,
      forwards: this.pool.forwardBook,
      knownFrom: 0,
      closes: { oldestSynced: (seq) => seq - 20 },
      ...parts
    })
    this.source = new ProposalSource({
      ...parts,
      signer: this.signer,
      forwarding: this.forwarding,
      signal: this.#stopping.signal
    })
    this.driver.connect({ ...IDLE_PARTNERS, source: { compose: (seq) => this.#compose(seq) } })
    await this.forwarding.start()
    this.driver.start()
    this.#execute(this.ledgers.at(-1) as Ledger)
  }

  connect(): TestUser {
    const user = new TestUser(this.key, this.world.networkId)
    this.users.push(user)
    this.source.usersChanged()
    return user
  }

  send(user: TestUser, text: string): void {
    user.send(this.pending, text)
    this.source.offer()
  }

  async stop(): Promise<void> {
    this.isUp = false
    this.#stopping.abort()
    await this.forwarding.stop()
    await this.driver.stop()
  }

  #compose(seq: number): ProposalContent {
    const content = this.source.compose(seq)
    if (!this.isReplayer) return content
    for (const forward of content.forwards ?? []) this.#replayed.set(forward.hash, forward)
    return { ...content, forwards: [...this.#replayed.values()].filter((forward) => isInTime(forward, seq)).slice(-64) }
  }

  async append(run: readonly { ledger: Ledger }[]): Promise<void> {
    // As on a disk: others' words come in meanwhile.
    await new Promise((resolve) => setImmediate(resolve))
    for (const { ledger } of run) {
      this.ledgers.push(ledger)
      if (ledger.config !== null) this.agreed = ledger.config
      this.source.ledgerClosed(ledger, 0)
      setImmediate(() => this.#execute(ledger))
    }
  }

  #execute({ header }: Ledger): void {
    if (!this.isUp || this.isSlow) return
    const { stateRoot, configHash } = header.result
    this.driver.executed(header.seq, { status: 'ok', stateRoot, outputsRoot: EMPTY_OUTPUTS_ROOT, configHash })
  }

  /** As much of a network as forwarding uses. */
  #network(): Network {
    const on = (name: string, listener: (event: { publicKey: string }) => void): (() => void) => {
      this.listeners.set(name, [...(this.listeners.get(name) ?? []), listener])
      return () => this.listeners.delete(name)
    }
    const network: Pick<Network, 'handle' | 'request' | 'peers' | 'on' | 'report'> = {
      handle: async (name, _version, _options, handler) => {
        const drop: RequestHandler = async () => encodeForwardAnswer({ verdict: 'taken', reason: '' })
        this.handlers.set(name, this.isDropper && name === FORWARD_SERVICES.forward ? drop : handler)
        return async () => void this.handlers.delete(name)
      },
      request: async (peer, name, body, options) => {
        const handler = this.world.node(peer)?.handlers.get(name)
        if (name === FORWARD_SERVICES.forward) this.world.asked.push(peer)
        await new Promise((resolve) => setImmediate(resolve))
        if (handler === undefined || this.world.node(peer) === undefined) {
          throw new RequestError('not-connected', 'it does not run')
        }
        const answer = handler(body, this.key, options?.signal ?? new AbortController().signal)
        return await (answer as Promise<Uint8Array>)
      },
      peers: () =>
        this.world.nodes
          .filter((node) => node.isUp && node !== this)
          .map((node) => ({ publicKey: node.key, connected: true, seq: node.driver.tip.seq, latencyMs: 1 }) as never),
      on: on as Network['on'],
      report: (_peer, rule, detail) => void this.world.failures.push(new Error(`${rule}: ${detail}`))
    }
    return network as Network
  }
}

/** Nodes in one process that reach each other without delay; the first `validators` of them are the UNL. */
export class SmallNetwork {
  readonly nodes: SmallNode[]
  readonly genesis: Genesis
  readonly networkId: string
  readonly failures: Error[] = []
  /** Whom observers asked to take forwards, in their order. */
  readonly asked: string[] = []

  constructor(validators: number, observers: number, config: Partial<ConsensusConfig> = {}) {
    const signers = Array.from({ length: validators + observers }, makeSigner)
    const unl = signers.slice(0, validators).map(({ publicKey }) => publicKey)
    this.genesis = {
      contractId: 'small',
      stateRoot: '00'.repeat(32),
      config: {
        unl: unl.sort(),
        threshold: 67,
        roundtimeMs: 10,
        minRoundtimeMs: 0,
        ledgerInputBytes: 1000,
        userOutputBytes: 1000,
        ledgerOutputBytes: 1000,
        nplBytes: 1000,
        execTimeoutMs: 1000,
        listeners: 4096,
        ...config
      }
    }
    configHashOf(this.genesis.config)
    this.networkId = networkIdOf(this.genesis)
    this.nodes = signers.map((signer) => new SmallNode(signer, this))
  }

  /** One that runs. */
  node(key: string): SmallNode | undefined {
    return this.nodes.find((node) => node.key === key && node.isUp)
  }

  async start(): Promise<void> {
    for (const node of this.nodes) await node.start()
    for (const node of this.nodes) this.#tell('peer:connect', node)
  }

  async stop(): Promise<void> {
    for (const node of this.nodes) if (node.isUp) await node.stop()
  }

  /** It is gone from one moment to the next. */
  async kill(node: SmallNode): Promise<void> {
    node.isUp = false
    this.#tell('peer:disconnect', node)
    await node.stop()
  }

  publish(from: string, bytes: Uint8Array): void {
    setImmediate(() => {
      if (this.node(from) === undefined) return
      for (const node of this.nodes) if (node.isUp && node.key !== from) node.driver.onGossip(bytes, from)
    })
  }

  #tell(event: string, about: SmallNode): void {
    for (const node of this.nodes) {
      if (!node.isUp || node === about) continue
      for (const listener of node.listeners.get(event) ?? []) listener({ publicKey: about.key })
    }
  }
}
