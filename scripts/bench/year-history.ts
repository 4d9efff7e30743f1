/**
 * Writes a long history into a ledger store without running a network, which would take a day of CPU time for a year.
 *
 * The store's own code makes the records, with real hashes, users' signatures and certificates, so `ledger verify` and a
 * starting node check them like any others. Only the writes are larger than a node's. The contract does not run. Therefore the hashes of proposals and of the
 * states in between are random bytes, and the outputs are those of real orders, used in turn. None of these compresses
 * better than the real thing.
 */
import { randomBytes } from 'node:crypto'
import { pino } from 'pino'
import { DAY_MS } from '../../src/base/duration.js'
import {
  EMPTY_OUTPUTS_ROOT,
  encodeOutputList,
  genesisLedger,
  inputsHashOf,
  ledgerHashOf,
  outputsRootOf,
  SIGNING_DOMAINS,
  signingBytes,
  usersHashOf,
  voteBytes
} from '../../src/codec/index.js'
import { linkAfter } from '../../src/consensus/dedup-log.js'
import { mayCloseUnanimously } from '../../src/consensus/unanimity.js'
import { createKeyPair, Signer } from '../../src/crypto/index.js'
import { encodeExecutionRecord } from '../../src/ledger/execution-record.js'
import { LedgerStore } from '../../src/ledger/index.js'
import { KEYS } from '../../src/ledger/keys.js'
import { LedgerDb, type WriteOp } from '../../src/ledger/leveldb/db.js'
import { appendOps } from '../../src/ledger/writing.js'
import type {
  AgreedResult,
  Certificate,
  Genesis,
  Hash,
  Ledger,
  LedgerInput,
  UserOutput
} from '../../src/model/index.js'
import { QUIET_ROUNDTIME_MS } from '../../src/model/pace.js'
import { wireOf } from '../../src/model/wire.js'
import { signRequests } from '../../test/helpers/request-batch.js'

export const ORDER_BYTES = 1000
const USERS = 4
const IDLE_LEDGERS_PER_DAY = DAY_MS / QUIET_ROUNDTIME_MS
/** A request expires this long after its ledger. */
const REQUEST_LIFE_MS = 60_000

export interface HistoryPlan {
  days: number
  /** Orders a day. */
  orders: number
  genesis: Genesis
  validators: Signer[]
  /** The outputs of some real orders. */
  outputs: UserOutput[][]
  /** The root of the state after the last order. */
  stateRoot: Hash
}

export const randomOrder = (): string => randomBytes(ORDER_BYTES / 2).toString('hex')
const randomHashes = (count: number): Hash[] =>
  randomBytes(32 * count)
    .toString('hex')
    .match(/.{64}/g) ?? []

/** Makes a store at `path`, with a history that ends now. */
export async function writeHistory(path: string, plan: HistoryPlan): Promise<void> {
  const { days, orders, genesis } = plan
  const log = pino({ level: 'silent' })
  const store = await LedgerStore.open(path, { log })
  await store.putGenesis(genesis).finally(() => store.close())

  const db = await LedgerDb.open(path, log)
  try {
    const writer = new HistoryWriter(db, plan)
    // An order takes a ledger of its own, and another that agrees on its result.
    const stepMs = Math.max(1, Math.floor(DAY_MS / (IDLE_LEDGERS_PER_DAY + 2 * orders)))
    const startMs = Date.now() - days * DAY_MS
    for (let day = 0; day < days; day++) {
      let timeMs = startMs + day * DAY_MS
      const tick = (): number => (timeMs += stepMs)
      for (let order = 1; order <= orders; order++) await writer.addOrder(day * orders + order, tick(), tick())
      for (let idle = 0; idle < IDLE_LEDGERS_PER_DAY; idle++) await writer.addIdle(tick())
      await writer.endDay()
      console.error(`day ${day + 1} is written`)
    }
  } finally {
    await db.close()
  }
}

class HistoryWriter {
  readonly #db: LedgerDb
  readonly #plan: HistoryPlan
  readonly #users = Array.from({ length: USERS }, () => new Signer(createKeyPair()))
  readonly #userKeys = this.#users.map(({ publicKey }) => publicKey).sort()
  readonly #usersHash = usersHashOf(this.#userKeys)
  #tip: Ledger
  /** The result of the tip, which the next ledger records. */
  #result: AgreedResult
  #unwritten: WriteOp[] = []
  /** A node drops the records of expired requests from its deduplication log. */
  #expiring: WriteOp[] = []

  constructor(db: LedgerDb, plan: HistoryPlan) {
    this.#db = db
    this.#plan = plan
    this.#tip = genesisLedger(plan.genesis)
    this.#result = this.#tip.header.result
  }

  async addOrder(number: number, timeMs: number, agreedMs: number): Promise<void> {
    const { days, orders, outputs, stateRoot } = this.#plan
    const { networkId } = this.#tip.header
    const parts = { networkId, expiryMs: timeMs + REQUEST_LIFE_MS, nonce: number, messages: [randomOrder()] }
    await this.#append(timeMs, [signRequests(this.#users[number % USERS] as Signer, parts)])
    this.#expiring.push({ type: 'del', key: KEYS.taken(this.#tip.header.seq) })
    const root = number === days * orders ? stateRoot : (randomHashes(1)[0] as Hash)
    this.#recordExecution(root, outputs[number % outputs.length] as UserOutput[])
    await this.addIdle(agreedMs)
  }

  async addIdle(timeMs: number): Promise<void> {
    await this.#append(timeMs, [])
    this.#recordExecution(this.#result.stateRoot, [])
  }

  async endDay(): Promise<void> {
    await this.#db.write([...this.#unwritten.splice(0), ...this.#expiring.splice(0)], { sync: false })
  }

  #recordExecution(stateRoot: Hash, outputs: UserOutput[]): void {
    const { header, hash } = this.#tip
    const outputsRoot = outputs.length === 0 ? EMPTY_OUTPUTS_ROOT : outputsRootOf(outputs)
    this.#result = { ...this.#result, stateRoot, outputsRoot }
    const result = { status: 'ok' as const, stateRoot, outputsRoot }
    const record = encodeExecutionRecord({ ledgerHash: hash, attempts: 0, result, told: [] })
    this.#unwritten.push({ type: 'put', key: KEYS.execution(header.seq), value: record })
    if (outputs.length === 0) return
    this.#unwritten.push({ type: 'put', key: KEYS.outputs(header.seq), value: encodeOutputList(outputs) })
  }

  async #append(timeMs: number, inputs: LedgerInput[]): Promise<void> {
    const previous = this.#tip
    const seq = previous.header.seq + 1
    const taken = linkAfter(previous.header.taken, seq, inputs)
    const { genesis, validators } = this.#plan
    const header = {
      networkId: previous.header.networkId,
      seq,
      prevHash: previous.hash,
      timeMs,
      usersHash: this.#usersHash,
      inputsHash: inputsHashOf(inputs),
      result: this.#result,
      support: validators.length,
      proposals: randomHashes(validators.length).sort(),
      ...(taken && { taken })
    }
    const ledger = { header, hash: ledgerHashOf(header), users: this.#userKeys, inputs, config: null }
    const to = { previous, config: genesis.config, first: 1, isPreviousWhole: seq > 1 }
    this.#unwritten.push(...(await appendOps(this.#db, ledger, this.#certify(ledger), to)))
    this.#tip = ledger
  }

  /** All validators sign, as they do while all are up. That is the largest certificate, and the slowest to verify. */
  #certify({ header, hash }: Ledger): Certificate {
    const { genesis, validators } = this.#plan
    const isUnanimous = mayCloseUnanimously(header, genesis.config, wireOf(genesis.config))
    const vote = { seq: header.seq, round: 0, hash }
    const kind = isUnanimous ? 'prevote' : 'precommit'
    const signed = signingBytes(SIGNING_DOMAINS.vote, voteBytes(header.networkId, { ...vote, kind }))
    const signatures = validators.map((signer) => ({ validator: signer.publicKey, signature: signer.sign(signed) }))
    return { ...vote, signatures, ...(isUnanimous && { isUnanimous }) }
  }
}
