/**
 * Writes years of ledgers in minutes. Four validators certify each, and 3 in 10 have a signed request, its answer and an
 * event. Near the end three validators leave, so that the node can run alone.
 *
 * The ledgers pass `ledger verify`. They all name the last state, so they cannot be replayed.
 */
import { ClassicLevel } from 'classic-level'
import * as codec from '../../../dist/base/codec/index.js'
import { RequestFrames } from '../../../dist/base/codec/request-frames.js'
import { blake3Hex } from '../../../dist/base/crypto/index.js'
import { commandLog } from '../../../dist/base/logs/command-log.js'
import type { Certificate, Genesis, Ledger, LedgerHeader, UserOutput } from '../../../dist/base/model/index.js'
import { EVENTS_KEY } from '../../../dist/base/model/reserved-keys.js'
import { withOpen } from '../../../dist/base/util/files.js'
import { encodeTicket } from '../../../dist/client/signed/ticket.js'
import { linkAfter } from '../../../dist/consensus/dedup-log.js'
import { forgetJournal } from '../../../dist/engine/replication/driver/journal-note.js'
import { recordAnswers } from '../../../dist/engine/run/ledger-requests.js'
import { encodeExecutionRecord } from '../../../dist/storage/ledger/execution-record.js'
import { encodeLinkRecord } from '../../../dist/storage/ledger/index.js'
import { KEYS } from '../../../dist/storage/ledger/keys.js'
import type { WriteOp } from '../../../dist/storage/ledger/leveldb/db.js'
import { LedgerStore } from '../../../dist/storage/ledger/store.js'
import { appendOps } from '../../../dist/storage/ledger/writing.js'
import { ThrowawaySigner } from './throwaway-signer.ts'

/** The pace of a network with 1,000 requests a day. */
const LEDGER_MS = 22_000
const USERS = 29
/** The last ledgers are idle, and have one validator. */
const LONE_LEDGERS = 4
/** A node has dropped the deduplication records of all but so many ledgers. */
const DEDUP_LEDGERS = 200

/** Only the first request has this word, and only its event has this topic. */
export const RARE = { word: 'needle', topic: 'rare/one' }

export interface HistoryPlan {
  genesis: Genesis
  /** The first one stays. */
  validators: ThrowawaySigner[]
  /** The ledgers before `first` count as pruned. */
  first: number
  last: number
}

export interface HistoryFacts {
  signatures: number
  requests: number
  /** Of the first request. */
  ticket: string
}

export async function writeHistory(path: string, plan: HistoryPlan): Promise<HistoryFacts> {
  const chain = new ChainMaker(plan)
  const activity = await withOpen(LedgerStore.open(path, { log: commandLog() }), async (store) => {
    await store.putGenesis(plan.genesis)
    if (plan.first > 1) await store.startFrom({ milestones: [], base: chain.base() })
    await forgetJournal(store)
    return store.activity
  })
  // The large buffer saves most of the compactions.
  const level = new ClassicLevel<string, Uint8Array>(path, { valueEncoding: 'view', writeBufferSize: 256 * 2 ** 20 })
  await level.open()
  for (let seq = plan.first; seq <= plan.last;) {
    const batch = level.batch()
    for (; seq <= plan.last && batch.length < 5000; seq++) {
      for (const op of [...(await chain.next(seq)), ...activity.appendOps(chain.tip)]) {
        const key = op.key.toString()
        if (op.key === KEYS.tip ? seq < plan.last : key.startsWith('/taken') && seq < plan.last - DEDUP_LEDGERS)
          continue
        if (op.type === 'put') batch.put(key, op.value)
        else batch.del(key)
      }
    }
    await batch.write()
  }
  await level.compactRange('/', '0')
  await level.close()
  return chain.facts
}

class ChainMaker {
  private readonly plan: HistoryPlan
  readonly facts: HistoryFacts = { signatures: 0, requests: 0, ticket: '' }
  readonly #users = Array.from({ length: USERS }, () => new ThrowawaySigner())
  readonly #endMs = Date.now() - 30 * LEDGER_MS
  #validators: ThrowawaySigner[]
  #config: Genesis['config']
  #previous: Ledger
  #outputsRoot = codec.EMPTY_OUTPUTS_ROOT

  constructor(plan: HistoryPlan) {
    this.plan = plan
    this.#validators = plan.validators
    this.#config = plan.genesis.config
    this.#previous = codec.genesisLedger(plan.genesis)
  }

  get tip(): Ledger {
    return this.#previous
  }

  /** The link record of the ledger before the first. */
  base(): Uint8Array {
    const ledger = this.#idleLedger(this.plan.first - 1)
    const certificate = this.#close(ledger)
    return encodeLinkRecord(ledger, certificate, this.#config.unl)
  }

  /** What a validator stores of ledger `seq` and its execution. */
  async next(seq: number): Promise<WriteOp[]> {
    const { first, last } = this.plan
    const to = { previous: this.#previous, config: this.#config, first, isPreviousWhole: true }
    const ledger = this.#idleLedger(seq)
    if (seq < last - LONE_LEDGERS && (seq % 10) % 3 === 2) this.#addRequest(ledger)
    if (seq === last - LONE_LEDGERS) {
      ledger.config = { ...this.#config, unl: this.#validators.slice(0, 1).map(({ publicKey }) => publicKey) }
      ledger.header.result.configHash = codec.configHashOf(ledger.config)
    }
    const certificate = this.#close(ledger)
    const ops = await appendOps({ has: async () => this.facts.requests > USERS }, ledger, certificate, to)
    const outputs = this.#execute(ledger)
    this.#outputsRoot = outputs === null ? codec.EMPTY_OUTPUTS_ROOT : codec.outputsRootOf(outputs)
    if (outputs !== null) ops.push({ type: 'put', key: KEYS.outputs(seq), value: codec.encodeOutputList(outputs) })
    const result = { status: 'ok' as const, stateRoot: ledger.header.result.stateRoot, outputsRoot: this.#outputsRoot }
    const record = encodeExecutionRecord({ ledgerHash: ledger.hash, attempts: 0, result, told: ledger.users })
    if (seq < last) ops.push({ type: 'put', key: KEYS.execution(seq), value: record })
    return ops
  }

  #idleLedger(seq: number): Ledger {
    const { header: before, hash: prevHash } = this.#previous
    const header: LedgerHeader = {
      networkId: before.networkId,
      seq,
      prevHash,
      timeMs: this.#endMs - (this.plan.last - seq) * LEDGER_MS,
      usersHash: codec.EMPTY_USERS_HASH,
      inputsHash: codec.EMPTY_INPUTS_HASH,
      result: { ...before.result, outputsRoot: this.#outputsRoot },
      support: this.#validators.length,
      proposals: this.#validators.map((_, index) => blake3Hex(Buffer.from(`${seq} ${index}`))).sort(),
      isSalted: true
    }
    if (before.taken) header.taken = before.taken
    return { header, hash: '', users: [], inputs: [], config: null }
  }

  #addRequest(ledger: Ledger): void {
    const { header } = ledger
    const { networkId, seq, timeMs, prevHash } = header
    const isFirst = this.facts.requests === 0
    const signer = this.#users[this.facts.requests++ % USERS] as ThrowawaySigner
    const text = `order ${isFirst ? RARE.word : seq} ${prevHash}: deliver twelve boxes of the usual kind to the north gate before noon, and send the invoice to our office`
    const nonce = Buffer.from(prevHash.slice(0, 32), 'hex')
    const batch = { networkId, expiryMs: timeMs + 60_000, nonce, isRaw: false, messages: [Buffer.from(text)] }
    const content = codec.encodeRequestBatch(batch)
    const signature = signer.sign(content)
    const user = signer.publicKey
    ledger.users = [user]
    ledger.inputs = [codec.openBatch(user, content, signature)]
    header.usersHash = codec.usersHashOf(ledger.users)
    header.inputsHash = codec.inputsHashOf(ledger.inputs)
    const taken = linkAfter(header.taken, seq, ledger.inputs)
    if (taken) header.taken = taken
    if (isFirst) this.facts.ticket = encodeTicket({ user, signature, index: 0, content })
  }

  /** Healthy validators close a ledger with the prevotes of all. */
  #close(ledger: Ledger): Certificate {
    const { networkId, seq } = ledger.header
    ledger.hash = codec.ledgerHashOf(ledger.header)
    const isUnanimous = this.#validators.length > 1
    const vote = { seq, round: 0, hash: ledger.hash }
    const payload = codec.voteBytes(networkId, { ...vote, kind: isUnanimous ? 'prevote' : 'precommit' })
    const signed = codec.signingBytes(codec.SIGNING_DOMAINS.vote, payload)
    const signatures = this.#validators.map((each) => ({ validator: each.publicKey, signature: each.sign(signed) }))
    this.facts.signatures += signatures.length
    this.#previous = ledger
    if (ledger.config !== null) {
      this.#config = ledger.config
      this.#validators = this.#validators.slice(0, 1)
    }
    return { ...vote, signatures, ...(isUnanimous && { isUnanimous }) }
  }

  #execute(ledger: Ledger): UserOutput[] | null {
    const [user] = ledger.users
    if (user === undefined) return null
    const id = this.facts.requests
    return recordAnswers(ledger, this.#config, [
      { user: EVENTS_KEY, content: Buffer.from(`${id === 1 ? RARE.topic : 'order/added'} {"id":${id}}\n`) },
      { user, content: Buffer.from(`\x1e${new RequestFrames(ledger.hash).idOf(0)} json ${id}\n`) }
    ])
  }
}
