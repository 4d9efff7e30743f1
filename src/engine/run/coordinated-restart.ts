/**
 * Restarts an adapted server on all nodes at the same ledger.
 *
 * An adapted server is an unmodified program that runs as the contract. Its runtime seeds its random generators at
 * startup, from the ledger in which it starts. If one node restarts the server alone, for example after a reboot, its
 * generators differ from everybody else's, and so do its results from then on. Copying the state does not help.
 *
 * That node therefore submits a special signed batch, and every node restarts the server in the ledger that runs it.
 * Logs and the wire call this a "coordinated restart". See protocols/agreed-world.md.
 * A node also asks when it wants the server to save, as before a clean stop.
 * - Only nodes can ask, because the batch is signed with a key derived from a recent ledger's secret.
 * - The decision depends only on the ledgers, so all nodes, and later replays, restart at the same ledger.
 * - At most six restarts happen per minute of ledger time. A further request waits for the next minute.
 */

import type { Logger } from 'pino'
import { ledgerSecretOf } from '../../base/codec/ledger-secret.ts'
import { decodeRequestBatch, encodeRequestBatch, REQUEST_BATCH } from '../../base/codec/request-batch.ts'
import { createKeyPair, type KeyPair, Signer, taggedHash } from '../../base/crypto/index.ts'
import type { Hash, Ledger, LedgerHeader, LedgerInput, PublicKey } from '../../base/model/index.ts'
import { workOf } from '../../base/model/retry.ts'
import { RESTART_KINDS, type RestartKind } from '../../base/model/server-memory.ts'
import { pause } from '../../base/util/pause.ts'
import { TokenBucket } from '../../base/util/rates/token-bucket.ts'
import type { ContractRunner } from '../../contract/index.ts'
import { type LedgerStore, orNull } from '../../storage/ledger/index.ts'

const KEY_DOMAIN = 'hp-p2p/common-start/1'
/** `single` restarts nothing. The only validator has restarted its server already, and tells that to a replay. */
type Kind = RestartKind | 'single'
const MESSAGE = /^hp-p2p (common|timers|single) start (\d{16})$/
const messageOf = (seq: number, kind: Kind = 'common'): Buffer =>
  Buffer.from(`hp-p2p ${kind} start ${String(seq).padStart(16, '0')}`)
const MESSAGE_AT = REQUEST_BATCH.headBytes + REQUEST_BATCH.lengthBytes
const BATCH_BYTES = MESSAGE_AT + messageOf(0).length
export const ASK_LIFE_MS = 60_000
/**
 * Limits this node's requests. If it differs for another reason, such as its runtime's version, restarts will never
 * help.
 */
const ASKS = { perSecond: 1 / 60, burst: 6 }
/** A Byzantine node can ask as often as it likes. Further requests wait for the next minute of ledger time. */
const STARTS_PER_MINUTE = 6
const MINUTE_MS = 60_000
const WAIT_MS = 5000
const POLL_MS = 5

/** The part of `BatchIntake` that is needed to submit a batch. */
interface Intake {
  offer(batch: {
    user: PublicKey
    content: Uint8Array
    signature: Uint8Array
    origin: string
  }): { status: 'refused'; reason: string } | { status: 'queued' | 'taken' | 'expired' | 'unknown'; id: Hash }
  statusOf(id: Hash, expiryMs: number): { status: string; seq?: number }
}

export interface CoordinatedRestartOptions {
  networkId: Hash
  runner: Pick<ContractRunner, 'needsCoordinatedRestart'>
  ledgers: Pick<LedgerStore, 'header' | 'tip'>
  users: { batches: Intake }
  pending?: { evenIfClosed<Result>(add: () => Result): Result }
  signal: AbortSignal
  log: Logger
}

/** Only nodes know a ledger's secret, so no user can sign with this key. */
function keysOf(header: LedgerHeader): KeyPair | null {
  const secret = ledgerSecretOf(header)
  if (secret === undefined) return null
  return createKeyPair(Buffer.from(taggedHash(KEY_DOMAIN, Buffer.from(secret, 'hex')), 'hex'))
}

/** Decides from the ledgers alone at which of them all nodes restart the server, so that a replay can do the same. */
export class StartRequests {
  private readonly headerOf: (seq: number) => Promise<LedgerHeader | null>
  #minute = 0
  #starts = 0
  readonly #waiting = new Set<string>()
  /** A ledger may be executed twice, and counts once. */
  #last: { seq: number; due?: RestartKind | undefined } = { seq: -1 }

  constructor(headerOf: (seq: number) => Promise<LedgerHeader | null>) {
    this.headerOf = headerOf
  }

  /** Call this for each ledger that is executed, in their order. */
  async findDue(ledger: Ledger): Promise<RestartKind | undefined> {
    const { seq, timeMs } = ledger.header
    if (seq === this.#last.seq) return this.#last.due
    const minute = Math.floor(timeMs / MINUTE_MS)
    if (minute !== this.#minute) {
      this.#minute = minute
      this.#starts = 0
    }
    for (const kind of await this.findRequests(ledger)) this.#waiting.add(kind)
    const due = this.#starts < STARTS_PER_MINUTE ? RESTART_KINDS.findLast((kind) => this.#waiting.has(kind)) : undefined
    if (due) {
      this.#waiting.clear()
      this.#starts += 1
    }
    this.#last = { seq, due }
    return due
  }

  async findRequests(ledger: Ledger): Promise<string[]> {
    const kinds: string[] = []
    for (const input of workOf(ledger)) {
      const kind = input.content.length === BATCH_BYTES ? await this.#kindOf(input, ledger.header.seq) : undefined
      if (kind !== undefined) kinds.push(kind)
    }
    return kinds
  }

  async #kindOf({ kind, user, content }: LedgerInput, ledgerSeq: number): Promise<string | undefined> {
    const [, word, seq] = MESSAGE.exec(Buffer.from(content.subarray(MESSAGE_AT)).toString('latin1')) ?? []
    if (kind !== 'batch' || seq === undefined || Number(seq) >= ledgerSeq) return undefined
    const header = await this.headerOf(Number(seq))
    // A former operator still knows the old secrets, so a secret serves only for a short time.
    if (header === null || decodeRequestBatch(content).expiryMs > header.timeMs + ASK_LIFE_MS) return undefined
    return keysOf(header)?.publicKey === user ? word : undefined
  }
}

export class CoordinatedRestart {
  readonly #options: CoordinatedRestartOptions
  readonly #asks = new TokenBucket(ASKS.perSecond, ASKS.burst)
  readonly #requests: StartRequests
  /** When this node started into a running network. Null once it has asked for a restart for that reason. */
  #arrivedMs: number | null = null
  /** The last ledger for which all nodes have restarted the server. */
  lastSeq = 0
  /** True from this node's start or copy of the state until all nodes restart. Its server lacks the others' memory. */
  hasOwnServer = false

  constructor(options: CoordinatedRestartOptions) {
    this.#options = options
    this.#requests = new StartRequests((seq) => orNull(options.ledgers.header(seq)))
  }

  /** Returns the kind of restart, if all nodes restart the server for this ledger. */
  async findDue(ledger: Ledger): Promise<RestartKind | undefined> {
    const due = await this.#requests.findDue(ledger)
    if (due === undefined) return undefined
    this.lastSeq = ledger.header.seq
    this.hasOwnServer = false
    this.#options.log.info(
      `all nodes restart the server for ledger ${ledger.header.seq}, at the request of one of them`
    )
    return due
  }

  /** Call this when the node starts with ledgers of its own. The other nodes' servers may be running then. */
  noteArrival(nowMs: number): void {
    this.#arrivedMs = nowMs
    this.hasOwnServer = true
  }

  /** True if a restart is expected to end a difference of the next run. Once this node's requests are used up, it has not. */
  get explainsDifference(): boolean {
    return this.hasOwnServer && this.#asks.left > 0
  }

  /**
   * Call this after each execution. A node that has just started asks for a restart as soon as it has caught up. If it
   * waited until a result differed, a quorum that depends on this node would lose the request with that result.
   *
   * @param isAlone this node is the only validator
   */
  async askOnArrival({ seq, timeMs }: LedgerHeader, isAlone = false): Promise<void> {
    if (!this.#options.runner.needsCoordinatedRestart) this.hasOwnServer = false
    if (this.#arrivedMs === null || timeMs < this.#arrivedMs || seq !== this.#options.ledgers.tip().seq) return
    this.#arrivedMs = null
    if (isAlone) this.hasOwnServer = false
    if (isAlone && this.#options.runner.needsCoordinatedRestart) await this.offer('single')
    // All nodes may have restarted while this one caught up.
    else if (this.hasOwnServer) await this.ask(seq)
  }

  /**
   * Asks all nodes to restart the server. Call this when the result of ledger `seq` has differed here, before the
   * agreed state is copied. In a busy network, it waits for the ledger that includes the request. The state is then
   * copied while the others restart their servers, and need not be copied a second time.
   */
  async ask(seq: number): Promise<void> {
    const { runner, ledgers, signal, log } = this.#options
    const look = runner.needsCoordinatedRestart && this.#asks.take() ? await this.offer('common') : null
    if (look === null) return
    log.info('this node asks all nodes to restart the server, so that its generators agree again')
    // An idle network closes no ledger until this node proposes, which it cannot do without the state.
    const isBusy = ledgers.tip().seq > seq + 1
    const endMs = performance.now() + (isBusy ? WAIT_MS : 0)
    while (!signal.aborted && performance.now() < endMs && look().status === 'open') await pause(POLL_MS, signal)
  }

  /** Submits the batch. Returns a look at its status, or null if it cannot be submitted. */
  async offer(kind: Kind): Promise<(() => ReturnType<Intake['statusOf']>) | null> {
    const { ledgers, users, pending, networkId, log } = this.#options
    const header = await orNull(ledgers.header(ledgers.tip().seq))
    const keys = header && keysOf(header)
    if (header === null || keys === null) return null
    // Nodes that ask at the same ledger make the same batch, which ledgers take once.
    const signer = new Signer(keys)
    const expiryMs = header.timeMs + ASK_LIFE_MS
    const nonce = new Uint8Array(REQUEST_BATCH.nonceBytes)
    const messages = [messageOf(header.seq, kind)]
    const content = encodeRequestBatch({ networkId, expiryMs, nonce, isRaw: false, messages })
    const batch = { user: signer.publicKey, content, signature: signer.sign(content), origin: 'this node' }
    const offered = pending?.evenIfClosed(() => users.batches.offer(batch)) ?? users.batches.offer(batch)
    if (offered.status !== 'refused') return () => users.batches.statusOf(offered.id, expiryMs)
    log.info(`this node cannot ask for a coordinated restart: ${offered.reason}`)
    return null
  }
}
