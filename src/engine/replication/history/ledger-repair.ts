/**
 * Repairs the stored ledgers and outputs in which the scrub (`scrub.ts`) has found damage, by fetching them from peers.
 */

import type { Logger } from 'pino'
import { CodecError, configHashOf, EMPTY_OUTPUTS_ROOT, LIMITS, parseLedgerRecord } from '../../../base/codec/index.ts'
import * as pb from '../../../base/codec/pb/sync.ts'
import type { ConsensusConfig, Hash, Ledger, PublicKey } from '../../../base/model/index.ts'
import { Demotions, Fetch, optionsOf } from '../../../network/fetch/fetch.ts'
import type { Turn } from '../../../network/fetch/race.ts'
import { SERVICES } from '../../../network/fetch/service-names.ts'
import type { Network } from '../../../network/index.ts'
import {
  type ClosedLedger,
  checkClosedLedger,
  decodeLinkRecord,
  type LedgerLink,
  type LedgerProblem,
  type LedgerStore,
  orNull,
  type TrustChain
} from '../../../storage/ledger/index.ts'
import { fetchStartRecords } from '../../peers/start-records.ts'
import { fetchOutputs } from '../fetch/outputs.ts'

const TIMEOUTS = { firstByteMs: 5000 }

export interface LedgerRepairOptions {
  ledgers: LedgerStore
  network: Network
  log: Logger
  /** Peers that may have the ledger `seq`, best first. */
  peersAt: (seq: number) => PublicKey[]
  signal: AbortSignal
}

/** A ledger with what proves it. */
interface Proven extends ClosedLedger {
  /** The config in force for the ledger. */
  config: ConsensusConfig
}

/**
 * No peer is trusted, because the expected hash is known beforehand: the next ledger names it, and the hash of the tip
 * is in memory. A run of damaged ledgers is therefore repaired from its newest ledger downwards.
 */
export class LedgerRepair {
  readonly #options: LedgerRepairOptions
  readonly #demotions = { ledgers: new Demotions(), outputs: new Demotions() }

  constructor(options: LedgerRepairOptions) {
    this.#options = options
  }

  /**
   * @param trust the trust chain of the verified ledgers before the damage
   * @returns false if no peer has the missing data now
   */
  async repair({ seq, part }: LedgerProblem, trust: TrustChain): Promise<boolean> {
    if (part === 'outputs') return await this.#repairOutputs(seq)
    return seq < this.#options.ledgers.first()
      ? await this.#repairStart(seq, trust)
      : await this.#repairLedgers(seq, trust)
  }

  async #repairOutputs(seq: number): Promise<boolean> {
    const { ledgers, network, peersAt, log, signal } = this.#options
    const root = (await ledgers.header(seq + 1))?.result.outputsRoot
    if (root === undefined) return false
    const isNone = root === EMPTY_OUTPUTS_ROOT
    const options = { log, signal, demotions: this.#demotions.outputs }
    const outputs = isNone ? [] : await fetchOutputs(network, seq, root, peersAt(seq + 1), options)
    if (outputs === null) return false
    await ledgers.putOutputs(seq, outputs, { sync: true })
    return true
  }

  async #repairLedgers(seq: number, trust: TrustChain): Promise<boolean> {
    const { ledgers, signal } = this.#options
    let last = seq
    while (!signal.aborted && last < ledgers.tip().seq && (await this.#readLink(last + 1)) === null) last++
    const fetch = this.#createFetch(seq)
    for (let at = last; at >= ledgers.first() && !signal.aborted; at--) {
      // The ledger below may be intact, and still not be the parent of this ledger.
      if (at < seq && (await this.#readLink(at))?.hash === (await this.#hashAt(at))) return true
      if (!(await this.#repairLedger(at, trust, fetch))) return false
    }
    return !signal.aborted
  }

  #createFetch(seq: number): Fetch {
    const { network, peersAt, log } = this.#options
    return new Fetch({
      sources: () => peersAt(seq),
      log,
      demotions: this.#demotions.ledgers,
      onWrongAnswer: (peer, { message }) => network.report(peer, 'wrong-answer', message)
    })
  }

  async #repairLedger(seq: number, trust: TrustChain, fetch = this.#createFetch(seq)): Promise<boolean> {
    const { ledgers, signal } = this.#options
    const hash = await this.#hashAt(seq)
    if (hash === null) return false
    const found = await fetch.get(`ledger ${seq}`, (turn) => this.#ask(turn, seq, hash, trust), signal)
    if (found !== null) await ledgers.replace(found.ledger, found.certificate, found.config)
    return found !== null
  }

  /** The hash that ledger `seq` must have; null when the one after it is damaged too. */
  async #hashAt(seq: number): Promise<Hash | null> {
    const tip = this.#options.ledgers.tip()
    return seq === tip.seq ? tip.hash : ((await this.#readLink(seq + 1))?.header.prevHash ?? null)
  }

  /** Fetches ledger `seq` with its parent, whose config names the signers. Null when the peer lacks them. */
  async #ask(turn: Turn, seq: number, hash: Hash, trust: TrustChain): Promise<Proven | null> {
    const { ledgers, network } = this.#options
    const from = Math.max(1, seq - 1)
    const request = pb.LedgersRequest.encode({ from, count: seq - from + 1 })
    const options = optionsOf(turn, LIMITS.recordBytes, TIMEOUTS)
    let previous: LedgerLink & { config: ConsensusConfig | null } = (await turn.locally(ledgers.get(0)))
      ?.ledger as Ledger
    for await (const record of network.requestStream(turn.source, SERVICES.ledgers, request, options)) {
      const { ledger, certificate } = parseLedgerRecord(record)
      if (ledger.header.seq < seq) {
        previous = ledger
        continue
      }
      if (ledger.hash !== hash) throw new CodecError('malformed', `ledger ${seq} is not ${hash}, which is closed`)
      if (ledger.header.prevHash !== previous.hash) {
        throw new CodecError('malformed', `ledger ${seq} came without the one before it`)
      }
      const config = await this.#findConfig(previous.header.result.configHash, [trust.config, previous.config])
      if (config === null) return null
      const proven = { ledger, certificate: certificate(config.unl), config }
      const problem = checkClosedLedger(ledger, proven.certificate, previous, config, ledgers.recoveries)
      if (problem !== null) throw new CodecError('malformed', `ledger ${seq}: ${problem}`)
      return proven
    }
    return null
  }

  /** Returns the config with this hash from `known` or from the store, or null if no intact copy is here. */
  async #findConfig(hash: Hash, known: (ConsensusConfig | null)[]): Promise<ConsensusConfig | null> {
    const found = known.find((config) => config !== null && configHashOf(config) === hash)
    return found ?? (await orNull(this.#options.ledgers.getConfig(hash)))
  }

  /** Header and hash of a ledger; null when they are damaged. */
  #readLink(seq: number): Promise<LedgerLink | null> {
    return orNull(this.#options.ledgers.link(seq))
  }

  /**
   * Repairs a record below the first kept ledger, where the store has only the milestones (ledgers that changed the
   * config) and the base (the header before that first ledger). No stored successor names their hashes, so they are
   * verified forwards from the genesis, as in a join.
   */
  async #repairStart(seq: number, trust: TrustChain): Promise<boolean> {
    const { ledgers, network, log, signal } = this.#options
    if (seq === ledgers.first() - 1 && (await this.#repairLedger(seq, trust))) return true
    const restore = async (records: Uint8Array[], peer: PublicKey): Promise<boolean> => {
      try {
        for (const record of records) {
          const entry = decodeLinkRecord(record)
          if (entry.header.seq <= trust.seq || entry.header.seq > seq) continue
          // Keys of validators that were removed since could sign another change.
          if ((await ledgers.milestoneConfig(entry.header.seq)) !== entry.header.result.configHash) {
            throw new CodecError('malformed', `ledger ${entry.header.seq} did not put that config in force`)
          }
          const { config } = trust
          const problem = trust.advance(entry)
          if (problem !== null) throw new CodecError('malformed', problem)
          await ledgers.replace({ ...entry, users: [], inputs: [] }, entry.certificate(config.unl), config)
        }
      } catch (error) {
        log.debug(`ledger ${seq} could not be fetched from ${peer}: ${(error as Error).message}`)
      }
      return trust.seq === seq
    }
    const ask = (turn: Turn): Promise<Uint8Array[]> => fetchStartRecords(network, turn, 1)
    return await this.#createFetch(seq).getAndUse(`ledger ${seq}`, ask, restore, signal)
  }
}
