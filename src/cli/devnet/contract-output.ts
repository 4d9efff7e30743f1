/** Follows the contracts' stdout and stderr logs on a local network, like `tail -F`, for `devnet` and `dev`. */
import { closeSync, constants, fstatSync, lstatSync, openSync, readdirSync, readSync } from 'node:fs'
import { basename, join } from 'node:path'
import { StringDecoder } from 'node:string_decoder'
import { LOG_FILES } from '../../base/logs/index.ts'
import { orElse } from '../../base/util/thrown.ts'
import { contractPaths } from '../../config/index.ts'
import { printable } from '../terminal/output.ts'

const POLL_MS = 100
/** A terminal could not keep up with more than this from one file in one poll. */
const POLL_BYTES = 64 * 1024
const LOGS = [LOG_FILES.stdout, LOG_FILES.stderr]
/** Programs such as Flask colour their log even in a file. Escaped like other controls, the codes would clutter each line. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: colour codes begin with the escape character
const COLOURS = /\x1b\[[\d;]*m/g
/** A library repeats such a warning in every ledger, which would bury the prompt. */
const STANDING_WARNING = /^migration \d+ has (changed|run)\b/

/** Follows one log through its rotations. */
class FollowedLog {
  readonly #path: string
  readonly #show: (line: string) => void
  readonly #decoder = new StringDecoder()
  #fd: number | null = null
  #offset = 0
  /** A line whose end has not come yet. */
  #rest = ''

  constructor(path: string, show: (line: string) => void, skipsOld: boolean) {
    this.#path = path
    this.#show = show
    this.#open()
    if (skipsOld && this.#fd !== null) this.#offset = fstatSync(this.#fd).size
  }

  poll(): void {
    if (this.#fd !== null) {
      const isRotated = lstatSync(this.#path, { throwIfNoEntry: false })?.ino !== fstatSync(this.#fd).ino
      this.#readNew(this.#fd)
      if (!isRotated) return
      this.close()
    }
    this.#open()
    if (this.#fd !== null) this.#readNew(this.#fd)
  }

  close(): void {
    this.#showRest()
    if (this.#fd !== null) closeSync(this.#fd)
    this.#fd = null
  }

  #open(): void {
    // A contract without a sandbox may have put a link or a named pipe here.
    if (lstatSync(this.#path, { throwIfNoEntry: false })?.isFile() !== true) return
    this.#fd = openSync(this.#path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
    this.#offset = 0
  }

  #readNew(fd: number): void {
    const { size } = fstatSync(fd)
    // The node empties a log that grows too fast.
    if (size < this.#offset) this.#offset = 0
    const skipped = size - this.#offset - POLL_BYTES
    if (skipped > 0 || size === this.#offset || this.#rest.length > POLL_BYTES) this.#showRest()
    if (size === this.#offset) return
    if (skipped > 0) {
      this.#show(`[${skipped} bytes are only in ${this.#path}]`)
      this.#offset += skipped
    }
    const bytes = Buffer.allocUnsafe(size - this.#offset)
    const length = readSync(fd, bytes, 0, bytes.length, this.#offset)
    this.#offset += length
    const lines = (this.#rest + this.#decoder.write(bytes.subarray(0, length))).split(/\r?\n/)
    this.#rest = lines.pop() as string
    for (const line of lines) this.#show(line)
  }

  #showRest(): void {
    if (this.#rest !== '') this.#show(this.#rest)
    this.#rest = ''
  }
}

/** Shows what contracts print from now on, in ledgers and in reads. Each line names its node, and is safe for a terminal. */
export class ContractOutput {
  readonly #show: (line: string) => void
  readonly #nodeDirs: readonly string[]
  readonly #logs = new Map<string, FollowedLog>()
  readonly #timer: NodeJS.Timeout
  readonly #shownWarnings = new Set<string>()

  constructor(nodeDirs: readonly string[], show: (line: string) => void) {
    this.#nodeDirs = nodeDirs
    this.#show = show
    this.#poll(true)
    this.#timer = setInterval(() => this.#poll(false), POLL_MS).unref()
  }

  /** Shows the last lines, and stops following. */
  stop(): void {
    clearInterval(this.#timer)
    this.#poll(false)
    for (const log of this.#logs.values()) log.close()
  }

  #poll(skipsOld: boolean): void {
    for (const dir of this.#nodeDirs) {
      const { log, readLogs } = contractPaths(dir)
      this.#pollFolder(log, basename(dir), skipsOld)
      for (const name of orElse(() => readdirSync(readLogs), []))
        this.#pollFolder(join(readLogs, name), `${basename(dir)} read`, skipsOld)
    }
  }

  #pollFolder(folder: string, label: string, skipsOld: boolean): void {
    const show = (line: string): void => {
      if (this.#shownWarnings.has(line)) return
      if (STANDING_WARNING.test(line)) this.#shownWarnings.add(line)
      this.#show(`${label} | ${printable(line.replace(COLOURS, ''))}`)
    }
    for (const path of LOGS.map((name) => join(folder, name))) {
      try {
        const log = this.#logs.getOrInsertComputed(path, () => new FollowedLog(path, show, skipsOld))
        log.poll()
      } catch {
        // A contract can make its log unreadable. The node then replaces the file, and a later poll finds it.
      }
    }
  }
}
