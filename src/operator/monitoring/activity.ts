/**
 * Observes consensus and execution for the web console and the Prometheus metrics. It keeps a summary of the latest
 * ledgers and of each validator's part in them, and emits the events that metrics.ts counts.
 */

import { EventEmitter } from 'node:events'
import type { Certificate, LastExecution, Ledger, PublicKey } from '../../base/model/index.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import type { LedgerListener } from '../../engine/api/engine.ts'
import type { EngineObserver } from '../../engine/api/status.ts'
import { orNull } from '../../storage/ledger/index.ts'
import { missingValidators, type NodeView } from '../node-view.ts'
import type { LedgerRow, Participation } from '../web-console/index.ts'

const LEDGERS_KEPT = 30
/** Proposals arrive for the last ledger, the current one and the next. */
const OPEN_SEQS = 4

interface ActivityEvents {
  closed: [ledger: Ledger, row: LedgerRow, certificate: Certificate]
  /** This node has watched the ledger being decided, and has not merely fetched it. */
  decided: [durationMs: number, participation: Map<PublicKey, Participation>]
  /** The delay counts from the first proposal for the same ledger. */
  proposed: [validator: PublicKey, delayMs: number]
  executed: [execution: LastExecution]
  differed: []
  removed: [validator: PublicKey]
}

function toRow({ header: { seq, timeMs }, hash, users, inputs }: Ledger): LedgerRow {
  const inputBytes = inputs.reduce((sum, { content }) => sum + content.length, 0)
  const counts = { users: users.length, inputs: inputs.length, inputBytes }
  return { seq, hash, timeMs, ...counts, result: null, durationMs: null, differed: false }
}

/** Returns the rows with `row` among them, newest first. */
function withRow(rows: LedgerRow[], row: LedgerRow): LedgerRow[] {
  if (rows.some(({ seq }) => seq === row.seq)) return rows
  return [row, ...rows].sort((a, b) => b.seq - a.seq).slice(0, LEDGERS_KEPT)
}

/** Keeps the recent ledgers in memory, so that an open console reads no disk. Its events feed the metrics. */
export class Activity extends EventEmitter<ActivityEvents> implements LedgerListener, EngineObserver {
  ledgers: LedgerRow[] = []
  /** The latest ledgers that had inputs, a result other than `ok`, or a different result on this node. */
  eventful: LedgerRow[] = []
  readonly participation = new Map<PublicKey, Participation[]>()
  readonly #node: NodeView
  readonly #proposals = new BoundedMap<number, { firstMs: number; validators: Set<PublicKey> }>(OPEN_SEQS)
  /** The validators of the ledger being decided. When it closes, the chain already has those of the next. */
  #unl: PublicKey[]

  constructor(node: NodeView) {
    super()
    this.#node = node
    this.#unl = node.chain.agreed.unl
  }

  /** Fills the list from the store, with ledgers that closed before anybody watched. */
  async loadEarlier(): Promise<void> {
    const { ledgers } = this.#node
    for (let seq = ledgers.tip().seq; seq > 0 && this.ledgers.length < LEDGERS_KEPT; seq--) {
      const stored = await orNull(ledgers.get(seq))
      if (stored === null) return
      this.ledgers = withRow(this.ledgers, toRow(stored.ledger))
      const next = await orNull(ledgers.header(seq + 1))
      this.#update(seq, next === null ? {} : { result: next.result.status })
    }
  }

  proposed(validator: PublicKey, seq: number): void {
    const nowMs = performance.now()
    const { firstMs, validators } = this.#proposals.touch(seq, () => ({ firstMs: nowMs, validators: new Set() }))
    if (validators.has(validator) || !this.#unl.includes(validator)) return
    validators.add(validator)
    this.emit('proposed', validator, nowMs - firstMs)
  }

  ledgerClosed(ledger: Ledger, beganMs: number, certificate: Certificate): void {
    const row = toRow(ledger)
    this.ledgers = withRow(this.ledgers, row)
    this.#update(row.seq, {})
    this.#update(row.seq - 1, { result: ledger.header.result.status })
    this.emit('closed', ledger, row, certificate)
    this.#tally(ledger, beganMs)
    this.#adopt(this.#node.chain.agreed.unl)
  }

  executed(execution: LastExecution): void {
    this.#update(execution.seq, { durationMs: execution.durationMs })
    this.emit('executed', execution)
  }

  differed(seq: number): void {
    this.#update(seq, { differed: true })
    this.emit('differed')
  }

  #update(seq: number, change: Partial<LedgerRow>): void {
    const row = this.ledgers.find((each) => each.seq === seq)
    if (row === undefined) return
    Object.assign(row, change)
    if (row.inputs > 0 || row.differed || (row.result ?? 'ok') !== 'ok') this.eventful = withRow(this.eventful, row)
  }

  /**
   * Records each validator's participation. It goes by proposals, because a certificate may hold only the first quorum
   * of votes.
   */
  #tally({ header }: Ledger, beganMs: number): void {
    const proposers = new Set(header.proposals.map((hash) => this.#node.engine.status.proposerOf(hash)))
    // A fetched ledger comes without its proposals.
    if (proposers.has(undefined)) return
    const missing = new Set(missingValidators(this.#node))
    const parts = new Map<PublicKey, Participation>()
    for (const key of this.#unl) {
      const part = proposers.has(key) ? 'included' : missing.has(key) ? 'absent' : 'late'
      parts.set(key, part)
      this.participation.set(key, [...(this.participation.get(key) ?? []).slice(1 - LEDGERS_KEPT), part])
    }
    this.emit('decided', performance.now() - beganMs, parts)
  }

  #adopt(unl: PublicKey[]): void {
    if (unl === this.#unl) return
    for (const key of this.#unl.filter((each) => !unl.includes(each))) {
      this.participation.delete(key)
      this.emit('removed', key)
    }
    this.#unl = unl
  }
}
