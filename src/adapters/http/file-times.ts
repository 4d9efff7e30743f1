/**
 * Gives each entry of the state one modification time, on all nodes and across restarts. A state holds no times, so the
 * adapter for ledgers keeps them in a file of it (time-record.ts). protocols/agreed-world.md has the rules.
 *
 * A ledger is divided into periods, with a tick of the real file clock between them. A file's real time tells in which
 * period it was written, and the period tells the agreed time. The tracer translates in the same way for the program, so
 * the time that it sees right after a write is the one that stays. The real times are left alone, or the node would
 * hash those files again.
 *
 * The record is part of the agreed result, also of a program that never asks for a time. So it must not depend on:
 *
 * - the program's clock, which threads may race for. A period's time follows from the ledger alone.
 * - whether a node has just started its server. Outside a request, writing the same content again is no change. A folder
 *   goes by its entries, and not by temporary files. SQLite's journals and logs do not count.
 * - the tracer. A node without one keeps the same record, and sets the real times. Only in a new network does the tracer
 *   decide whether a record begins. Afterwards the state or the program says so, and nodes of both kinds stay together.
 */

import { hash } from 'node:crypto'
import * as fs from 'node:fs'
import { TIMES_FILE } from '../../base/model/times-file.ts'
import { running } from '../../sdk/node/ledger-secrets.ts'
import { followStateClock, nextFileTime, reachFileTime, timeAfterWrites } from '../file-clock.ts'
import { type Entries, listEntries } from '../files.ts'
import { listMappedPaths, orElse } from '../machine.ts'
import { parentOf } from '../mirror-plan.ts'
import { asStart } from '../program.ts'
import { journalModeOf } from '../wal.ts'
import { type RealFile, world } from '../world.ts'
import { clampTime, hasTime, keyOf, setTime, TimeRecord, toSettable } from './time-record.ts'

const MILLISECOND_NS = 1_000_000n
/** Each write to a larger file counts as a change. */
const DIGESTED_BYTES_MAX = 1024 * 1024
/** A period's time may be later than its request's clock, and make would then warn of files from the future. */
const COMMAND_LEAD_MS = 1
const JOURNAL = /-(wal|shm|journal)$/

export const RECORD_WRITTEN = `the program has written state/${TIMES_FILE}, which holds the times of its files: use another name`
const UNFIT_CLOCK =
  '[adapter] Note: the clock of this disk is too coarse or cannot be read, so the times of files may differ between nodes. Use ext4, XFS, Btrfs or ZFS.'

interface Period {
  fromNs: bigint
  timeNs: bigint
  isRequest: boolean
}

interface Seen extends RealFile {
  ctimeNs: bigint
  isJournal: boolean
}

const toRealFile = ({ dev, ino, mtimeNs }: fs.BigIntStats): RealFile => ({ dev, ino, mtimeNs: clampTime(mtimeNs) })

/** True for a time that a period may have, as whole seconds are. The kernel gives one such in a million. */
const isOfPeriod = (ns: bigint): boolean => ns === toSettable(ns - (ns % MILLISECOND_NS))

/** Between ledgers, the node makes each hard link a file of its own, and gives a folder's owner all rights. */
const willBeNormalised = (stats: fs.BigIntStats): boolean =>
  stats.isDirectory() ? (stats.mode & 0o7700n) !== 0o700n : stats.nlink > 1n

export class FileTimes {
  private readonly stateDir: string
  private readonly isIgnored: (path: string) => boolean
  private readonly isWanted: boolean | undefined
  private readonly isOfCommand: boolean
  /** Null if no times are kept, and undefined before the first ledger. */
  #record: TimeRecord | null | undefined
  #isTraced = false
  readonly #seen = new Map<string, Seen>()
  /** The entries whose real times others than the program may change before the next ledger. */
  readonly #unsettled = new Set<string>()
  /** Those since the last look. */
  #periods: Period[] = []
  #ledgerMs: number | undefined
  /** The present period's millisecond, and its time. */
  #nowMs = 0
  #nowNs = 0n
  #restsSinceNs = 0n

  /**
   * @param isIgnored tells the paths that are not the program's data
   * @param isWanted true begins a record, and false removes it
   * @param isOfCommand a command has no start that could write a request's files again, so those get no digest
   */
  constructor(
    stateDir: string,
    isIgnored: (path: string) => boolean,
    isWanted: boolean | undefined,
    isOfCommand = false
  ) {
    this.stateDir = stateDir
    this.isIgnored = isIgnored
    this.isWanted = isWanted
    this.isOfCommand = isOfCommand
  }

  get areKept(): boolean {
    return Boolean(this.#record)
  }

  /** Like `beginLedger`. The first call lists the whole state, which no request should be charged for. */
  beginUncharged(isDeploy: boolean): Promise<void> {
    const isLoaded = this.#record !== undefined || running.facts?.timems === undefined
    return isLoaded ? this.beginLedger(isDeploy) : asStart(() => this.beginLedger(isDeploy))
  }

  /** Call this before the server gets to run in a ledger, or before a restart. Further calls do nothing. */
  async beginLedger(isDeploy = false): Promise<void> {
    const ledgerMs = running.farewellMs ?? running.facts?.timems
    if (ledgerMs === undefined || ledgerMs === this.#ledgerMs) return
    this.#ledgerMs = ledgerMs
    this.#moveTo(ledgerMs - 1 - (this.isOfCommand ? COMMAND_LEAD_MS : 0))
    const isFirst = this.#record === undefined
    if (isFirst) this.#load()
    if (!this.#record) return
    if (isFirst && !(await followStateClock(this.stateDir))) console.error(UNFIT_CLOCK)
    if (isDeploy) this.#record.deployedNs = this.#nowNs
    this.#show(this.#record, ['', ...this.#unsettled])
    this.#unsettled.clear()
    await reachFileTime(this.#restsSinceNs)
    this.#beginPeriod(this.#restsSinceNs, false)
  }

  /**
   * Call this just before a server or a command starts. Returns `nextFileTime`.
   *
   * @param mayHaveChanged false saves a listing, if nothing has been written in this ledger
   */
  async beginStart(mayHaveChanged = true): Promise<bigint> {
    if (this.#record && mayHaveChanged) this.#look(this.#record, [])
    // What is older than the server and no part of the state is its code.
    if (this.#record && this.#isTraced) world.beginPeriod(0n, this.#record.deployedNs)
    const fromNs = await nextFileTime()
    this.#beginPeriod(fromNs, false)
    return fromNs
  }

  /** What a start has only written again gets its old time back, before a request can see the new one. */
  endStart(): void {
    if (this.#record) this.#look(this.#record, [])
  }

  /** @param fromNs of `nextFileTime` */
  beginRequest(fromNs: bigint): void {
    if (this.#record) this.#moveTo(this.#nowMs + 1)
    this.#beginPeriod(fromNs, true)
  }

  /** Returns a test of whether the server has since written a file of the record's name, which `save` would overwrite. */
  watchRecord(): () => boolean {
    if (!this.#record) return () => false
    const before = this.#statOf(TIMES_FILE)
    return () => {
      const after = this.#statOf(TIMES_FILE)
      return after !== undefined && (after.ino !== before?.ino || after.mtimeNs !== before.mtimeNs)
    }
  }

  /** What is written from now on is the work of timers, or of a shutdown. */
  async endRequests(): Promise<void> {
    if (this.#record) this.#beginPeriod(await nextFileTime(), false)
  }

  /** Records what has changed. @param pids the server's processes, which must be quiet */
  save(pids: number[], entries?: Entries): void {
    if (!this.#record) return
    this.#look(this.#record, pids, entries)
    this.#record.save()
  }

  /** For an idle ledger, in which the record may have begun. */
  saveFirst(): void {
    if (this.#record?.isStored === false) this.#record.save()
  }

  endLedger(): void {
    this.#ledgerMs = undefined
    this.#restsSinceNs = timeAfterWrites()
  }

  #load(): void {
    // An older command may have a file of its own under that name.
    const isRecord = () => !this.isOfCommand || TimeRecord.read(this.stateDir) !== null
    if (this.isWanted === false && isRecord()) fs.rmSync(this.#placeOf(TIMES_FILE), { recursive: true, force: true })
    const stored = TimeRecord.read(this.stateDir)
    const mayBegin = this.isWanted ?? (world.isTraced && running.facts?.founding === 1)
    this.#isTraced = (stored !== null || mayBegin) && world.chooseKeptTimes()
    // Below wire version 10, a tracer shows times of its own.
    const begins = mayBegin && this.#isTraced === world.isTraced
    this.#record = stored ?? (begins ? TimeRecord.create(this.stateDir, this.#nowNs) : null)
    if (this.#record === null) return
    const entries = this.list()
    this.#show(this.#record, [...entries.keys()], entries)
    this.#restsSinceNs = timeAfterWrites()
  }

  #moveTo(ms: number): void {
    this.#nowMs = ms
    this.#nowNs = toSettable(BigInt(ms) * MILLISECOND_NS)
  }

  #beginPeriod(fromNs: bigint, isRequest: boolean): void {
    if (!this.#record) return
    while ((this.#periods.at(-1)?.fromNs ?? -1n) >= fromNs) this.#periods.pop()
    this.#periods.push({ fromNs, timeNs: this.#nowNs, isRequest })
    // A command runs only in requests, and each order to the tracer costs time.
    if (this.#isTraced && (isRequest || !this.isOfCommand)) world.beginPeriod(fromNs, this.#nowNs)
  }

  /** Dates the entries that have changed since the last look. */
  #look(record: TimeRecord, pids: number[], entries = this.list()): void {
    const mapped = new Set(listMappedPaths(pids, 'now'))
    const root = mapped.size > 0 && fs.realpathSync(this.stateDir)
    const isMapped = (path: string) => mapped.size > 0 && mapped.has(`${root}/${path}`)
    const touched = [...entries].filter(([path, { ino, ctimeNs }]) => {
      const seen = this.#seen.get(path)
      return seen?.ino !== ino || seen.ctimeNs !== ctimeNs || isMapped(path)
    })
    const gone = [...this.#seen.keys()].filter((path) => !entries.has(path))
    const kept = this.#findKept(touched.map(([, stats]) => stats))
    const folders = new Set(gone.flatMap((path) => (this.#seen.get(path)?.isJournal ? [] : parentOf(path))))
    const keepers = new Set<string>()
    for (const path of gone) record.set(keyOf(path), null)
    for (const [index, [path, stats]] of touched.entries()) {
      if (this.#isJournal(path)) continue
      const [key, isNew, keptNs] = [keyOf(path), !this.#seen.has(path), isMapped(path) ? undefined : kept[index]]
      const old = record.get(key)
      if (keptNs !== undefined) {
        keepers.add(path)
        if (keptNs !== old.timeNs) record.set(key, { timeNs: keptNs, digest: 0n })
      } else if (!stats.isDirectory()) {
        // It is chance when a write through a mapping or a write-ahead log shows in the file's real time.
        const isDeferred = isMapped(path) || (entries.has(`${path}-wal`) && this.#isJournal(`${path}-wal`))
        const period = isDeferred ? undefined : this.#periods.findLast(({ fromNs }) => fromNs <= stats.mtimeNs)
        const digest = this.isOfCommand && period?.isRequest ? 0n : this.#digestOf(path, stats)
        if (isNew || period?.isRequest || digest === 0n || digest !== old.digest)
          record.set(key, { timeNs: period?.timeNs ?? this.#nowNs, digest })
      } else if (isNew) folders.add(path)
      if (isNew || (!stats.isDirectory() && record.get(key).timeNs !== old.timeNs)) folders.add(parentOf(path))
    }
    const dated = [...folders].filter((path) => entries.get(path)?.isDirectory() && !keepers.has(path))
    for (const path of dated) record.set(keyOf(path), { timeNs: this.#nowNs, digest: 0n })
    this.#show(record, [...gone, ...touched.map(([path]) => path), ...dated], entries)
    for (const [path, stats] of entries) if (willBeNormalised(stats)) this.#unsettled.add(path).add(parentOf(path))
    this.#periods = this.#periods.slice(-1)
  }

  /** For each entry, the time that the program has set, or that has come with a rename or a link. */
  #findKept(all: fs.BigIntStats[]): (bigint | undefined)[] {
    if (this.#isTraced) return world.findKeptTimes(all.map(toRealFile))
    const fromNs = this.#periods[0]?.fromNs ?? 0n
    return all.map(({ mtimeNs, ctimeNs }) => {
      const isOfKernel = mtimeNs === ctimeNs || (mtimeNs >= fromNs && mtimeNs < ctimeNs && !isOfPeriod(mtimeNs))
      return isOfKernel ? undefined : clampTime(mtimeNs)
    })
  }

  /** Lets the program see the recorded times of these paths, until it changes them. */
  #show(record: TimeRecord, paths: string[], entries?: Map<string, fs.BigIntStats>): void {
    const outdated = paths.flatMap((path) => this.#seen.get(path) ?? [])
    const shown: [RealFile, bigint][] = []
    for (const path of paths) {
      const { timeNs } = record.get(keyOf(path))
      let stats = entries === undefined ? this.#statOf(path) : entries.get(path)
      if (!this.#isTraced && stats !== undefined && !hasTime(stats, timeNs)) {
        // Without the tracer, a timer may remove the file at any time.
        orElse(() => setTime(this.#placeOf(path), timeNs), undefined)
        stats = this.#statOf(path) ?? stats
      }
      if (stats === undefined) {
        this.#seen.delete(path)
        continue
      }
      const seen = { ...toRealFile(stats), ctimeNs: stats.ctimeNs, isJournal: this.#isJournal(path) }
      this.#seen.set(path, seen)
      shown.push([seen, timeNs])
    }
    if (this.#isTraced) world.keepTimes(outdated, shown)
  }

  /** Lists the program's data. The state's own folder has the empty path. */
  list(): Entries {
    const listNames = (folder: string) => {
      const prefix = folder.slice(this.stateDir.length + 1)
      // A busy server may remove a folder at any time.
      const names = orElse(() => fs.readdirSync(folder), [])
      return names.filter((name) => prefix + name !== TIMES_FILE && !this.isIgnored(prefix + name))
    }
    return listEntries(this.stateDir, listNames).set('', fs.statSync(this.stateDir, { bigint: true }))
  }

  #digestOf(path: string, stats: fs.BigIntStats): bigint {
    const place = this.#placeOf(path)
    if (stats.size > DIGESTED_BYTES_MAX || !(stats.isFile() || stats.isSymbolicLink())) return 0n
    const read = () => (stats.isFile() ? fs.readFileSync(place) : fs.readlinkSync(place))
    return stats.mode & 0o400n ? orElse(() => hash('sha256', read(), 'buffer').readBigUInt64BE(), 0n) : 0n
  }

  #isJournal(path: string): boolean {
    return JOURNAL.test(path) && orElse(() => journalModeOf(this.#placeOf(path.replace(JOURNAL, ''))), null) !== null
  }

  #statOf(path: string): fs.BigIntStats | undefined {
    return orElse(() => fs.lstatSync(this.#placeOf(path), { bigint: true }), undefined)
  }

  #placeOf(path: string): string {
    return `${this.stateDir}/${path}`
  }
}
