/**
 * Keeps evidence of equivocation in `hist/evidence`, a few files for each validator and kind of message. The node
 * reports an equivocation for as long as its file is there, so an operator dismisses it by moving the file away.
 *
 * One case needs no operator. Where the quorum is everybody, a restored validator cannot abstain, and signs again for
 * the open ledger. Such a pair cannot fork the chain, so it is excused once that ledger has closed, and its file stays.
 * Nothing proves a restore, so the excuse has limits that the signer cannot get around:
 *
 * - Whether a pair is excusable is decided when it arrives, and stored in its file's name. No other pair is ever excused.
 * - A validator that signs twice more often than a restore explains is reported as usual.
 * - Excusable pairs take no room from the others, and no pair replaces another.
 *
 * Consensus never waits for these files. Evidence that cannot be written is reported all the same, and saved later.
 */

import { existsSync, readdirSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Logger } from 'pino'
import { type Equivocation, formatEvidence } from '../../../base/codec/equivocation.ts'
import type { Signed } from '../../../base/codec/index.ts'
import type { ConsensusConfig } from '../../../base/model/index.ts'
import { replaceFile, syncDir } from '../../../base/util/durable-file.ts'
import { errorCodeOf, messageOf } from '../../../base/util/thrown.ts'
import { quorumOf } from '../../../consensus/quorum.ts'
import type { KeptEvidence } from '../../api/status.ts'

/** Pairs within so many ledgers count as one incident. A gossiped pair that is further from the tip is a replay. */
export const EVIDENCE_LEDGERS = 256
/** For each validator and kind. With only one, a harmless pair from a restore would hide a later attack. */
const INCIDENTS_MAX = 3
const FILES_MAX = 256
/** In one incident. A validator may have been one ledger ahead of the others when it lost its journal. */
const EXCUSED_LEDGERS_MAX = 2
/** For each validator. */
const EXCUSED_FILES_MAX = 32
const RETRY_MS = 60_000
const FILE_NAME = /^([0-9a-f]{64})-(proposal|vote)-(\d+)(-unanimous)?\.json$/

interface Entry extends KeptEvidence {
  unsaved?: { text: string; dueMs: number }
}

const isDismissed = ({ path }: Entry): boolean => path !== null && !existsSync(path)
const isAccusing = ({ state }: Entry): boolean => state === 'accusing'

/** A lone validator is a quorum too, but it can fork its chain. */
const needsEverybody = (config?: ConsensusConfig | null): boolean =>
  !!config && config.unl.length > 1 && quorumOf(config.unl.length, config.threshold) === config.unl.length

export interface EvidenceChain {
  /** The config in force for the ledger being decided. */
  agreed(): ConsensusConfig
  configAt(seq: number): Promise<ConsensusConfig | null>
}

export class EvidenceStore {
  private readonly dir: string | undefined
  private readonly log: Logger
  private readonly chain: EvidenceChain | undefined
  /** By file name. A dismissed entry stays, so that a repeat of its messages is not reported again. */
  readonly #entries = new Map<string, Entry>()

  /**
   * @param dir without it, evidence is kept only in memory
   * @param chain without it, nothing is excused
   */
  constructor(dir: string | undefined, log: Logger, chain?: EvidenceChain) {
    this.dir = dir
    this.log = log
    this.chain = chain
    if (dir === undefined) return
    try {
      for (const name of readdirSync(dir)) {
        const [, validator, kind, seq, mark] = FILE_NAME.exec(name) ?? []
        if (validator === undefined || (kind !== 'proposal' && kind !== 'vote')) continue
        const state = mark === undefined ? 'accusing' : 'excusable'
        this.#entries.set(name, { validator, kind, seq: Number(seq), state, path: join(dir, name) })
      }
    } catch (error) {
      if (errorCodeOf(error) !== 'ENOENT') log.error(`evidence against validators cannot be read: ${messageOf(error)}`)
    }
  }

  list(): KeptEvidence[] {
    return [...this.#entries.values()].filter((entry) => !isDismissed(entry))
  }

  /** Whether `keep` would take such evidence. If not, its signatures need no check. */
  wants(equivocation: Equivocation): boolean {
    return this.#classify(equivocation) !== null
  }

  #classify({ validator, kind, seq }: Equivocation): Entry['state'] | null {
    const all = [...this.#entries.values()].filter((entry) => entry.validator === validator)
    if (all.some((entry) => entry.kind === kind && entry.seq === seq)) return null
    const isNear = (entry: Entry): boolean => Math.abs(seq - entry.seq) <= EVIDENCE_LEDGERS
    const ledgers = new Set([seq, ...all.filter(isNear).map((entry) => entry.seq)])
    const kept = all.filter((entry) => !isDismissed(entry))
    const isRare = ledgers.size <= EXCUSED_LEDGERS_MAX && kept.length < EXCUSED_FILES_MAX
    if (isRare && needsEverybody(this.chain?.agreed())) return 'excusable'
    const isAlike = (entry: Entry): boolean => entry.kind === kind && isAccusing(entry)
    const isNew = (entry: Entry): boolean => (kept.includes(entry) ? !isNear(entry) : seq > entry.seq)
    return kept.filter(isAlike).length < INCIDENTS_MAX && all.filter(isAlike).every(isNew) ? 'accusing' : null
  }

  /** Takes two conflicting messages whose signatures were checked. Returns false if they are not wanted. */
  keep(kind: Equivocation['kind'], seq: number, pair: [Signed, Signed]): boolean {
    const validator = pair[0].key
    const state = this.#classify({ validator, kind, seq })
    if (state === null) return false
    const causes = 'it is faulty or its key was copied, unless a restore or a recovery has repeated that ledger'
    this.log.error(`validator ${validator} signed two ${kind}s for ledger ${seq}: ${causes}`)
    const unsaved = { text: formatEvidence(kind, pair), dueMs: 0 }
    const name = `${validator}-${kind}-${seq}${state === 'excusable' ? '-unanimous' : ''}.json`
    this.#entries.set(name, { validator, kind, seq, state, path: null, unsaved })
    void this.save()
    return true
  }

  /** Judges the excusable pairs of closed ledgers, whose config may differ from that at the pair's arrival. Never rejects. */
  async review(closedSeq: number): Promise<void> {
    for (const entry of this.#entries.values()) {
      if (entry.state !== 'excusable' || entry.seq > closedSeq) continue
      // A config that cannot be read leaves the pair reported, until a later review.
      const config = await this.chain?.configAt(entry.seq).catch(() => null)
      if (config) entry.state = needsEverybody(config) ? 'excused' : 'accusing'
    }
  }

  /** Writes the missing files, and tries each at most once a minute. Never rejects. */
  async save(): Promise<void> {
    for (const [name, entry] of this.#entries) {
      const { unsaved } = entry
      if (this.dir === undefined || unsaved === undefined || performance.now() < unsaved.dueMs) continue
      unsaved.dueMs = performance.now() + RETRY_MS
      const path = join(this.dir, name)
      try {
        if (this.list().filter(isAccusing).length > FILES_MAX)
          throw new Error(`${this.dir} is full: move its old files away`)
        await mkdir(this.dir, { recursive: true, mode: 0o700 })
        await syncDir(dirname(this.dir))
        await replaceFile(path, unsaved.text)
        entry.path = path
        delete entry.unsaved
      } catch (error) {
        this.log.warn(`the evidence against validator ${entry.validator} is not saved yet: ${messageOf(error)}`)
      }
    }
  }
}
