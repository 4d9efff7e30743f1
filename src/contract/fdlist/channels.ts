/**
 * The file descriptors of one execution under the `fdlist` interface (protocols/contract.md).
 *
 * The contract reads a JSON object from standard input (the "fd list") that names an input and an output descriptor for
 * each user. Inputs and outputs are unlinked temporary files, so neither side ever blocks on them. `runFdList` fills
 * the inputs before the start, polls the outputs' sizes against the limits, and reads the outputs after the exit.
 */

import { constants, fstatSync, openSync } from 'node:fs'
import { checkEvents, EVENT_LIMITS, TOO_MANY_EVENT_BYTES } from '../../base/codec/events/list.js'
import type { PublicKey, UserOutput } from '../../base/model/index.js'
import type { ContractLimits } from '../limits.js'
import { takesEvents, takesPrivateEvents, withEvents } from '../run/events.js'
import type { RequestClock } from '../run/marks.js'
import { closeQuietly, readWhole, type TempFiles } from '../temp-files.js'
import type { Execution, ExecutionUser } from '../types.js'
import type { OutputFile, OutputFiles } from './output-files.js'
import { encodeFdList, type FdPair } from './stdin.js'

export interface ChannelOptions {
  limits: ContractLimits
  files: TempFiles
  outputs: OutputFiles
  stdout: number
  stderr: number
  /** Our descriptors for the ends of the party line that the contract gets. Without them it gets /dev/null. */
  nplRead: number | undefined
  nplWrite: number | undefined
  clock?: RequestClock | null
}

/** The descriptor numbers of the party line in the contract. */
const NPL_READ_FD = 3
const NPL_WRITE_FD = 4
/** Every output file is measured at least once in this many polls. */
const FULL_POLL_EVERY = 16

/** The descriptors of one execution. */
export class FdListChannels {
  /** The descriptors that every contract gets, indexed by their number in the contract. */
  readonly common: readonly number[]
  /** An input and an output for each user. They follow the common descriptors, and those of events and marks come last. */
  readonly users: number[] = []
  readonly #options: ChannelOptions
  readonly #keys: PublicKey[] = []
  readonly #outputs: OutputFile[] = []
  #list: number | null = null
  #empty: number | null = null
  #events: number | undefined
  #takesPrivateEvents = false
  #marks: number | undefined
  /** The used bytes of the file system before the contract ran. */
  #usedBefore: number | null = null
  #polls = 0
  /** The node closes these descriptors once the contract has its copies. */
  readonly #given: number[] = []

  constructor(options: ChannelOptions) {
    this.#options = options
    const { read, write } = options.files.openPair()
    this.#given.push(read)
    this.#list = write
    try {
      const nplRead = options.nplRead ?? this.#give(openSync('/dev/null', constants.O_RDWR))
      this.common = [read, options.stdout, options.stderr, nplRead, options.nplWrite ?? nplRead]
    } catch (error) {
      this.close(false)
      throw error
    }
  }

  /** Writes the inputs and opens the outputs. The contract must not be running yet. */
  fill(execution: Execution, publicKey: PublicKey, isReadOnly = false): void {
    const users = new Map<PublicKey, FdPair>()
    for (const user of execution.users) {
      const fd = this.common.length + this.users.length
      users.set(user.key, [fd, fd + 1])
      this.#openUser(user)
    }
    const events = takesEvents(execution, isReadOnly) ? this.#openEvents() : undefined
    this.#takesPrivateEvents = takesPrivateEvents(execution, isReadOnly)
    const budgeted = this.#options.clock?.facts(this.#openMarks())
    const list = encodeFdList(execution, publicKey, [NPL_READ_FD, NPL_WRITE_FD], users, isReadOnly, events, budgeted)
    const file = this.#list
    // `fill` closes the file even if it fails. Closing it again could hit a reused descriptor.
    this.#list = null
    if (file !== null) this.#options.files.fill(file, [list])
    this.#usedBefore = this.#options.files.usedBytes()
  }

  /** The contract has its own copies now. */
  closeGiven(): void {
    for (const fd of this.#given.splice(0)) closeQuietly(fd)
  }

  /**
   * Returns the reason if a running contract has exceeded an output limit.
   *
   * Measuring thousands of files is skipped while the file system has grown too little. It still happens periodically,
   * because other processes may have freed space.
   */
  checkOutputs(): string | null {
    const { files, outputs, limits } = this.#options
    const isDue = this.#polls++ % FULL_POLL_EVERY === FULL_POLL_EVERY - 1
    const grown = (files.usedBytes() ?? Number.POSITIVE_INFINITY) - (this.#usedBefore ?? 0)
    if (!isDue && grown <= Math.min(limits.userOutputBytes, limits.ledgerOutputBytes, EVENT_LIMITS.bytes)) return null
    return this.#measure((output) => outputs.measure(output)).reason
  }

  /** Returns the outputs of a contract that has exited, sorted by user key, or the limit that they exceed. */
  collect(): { outputs: UserOutput[]; reason: string | null } {
    const { sizes, eventBytes, reason } = this.#measure((output) => this.#options.outputs.finish(output))
    if (reason !== null) return { outputs: [], reason }
    const outputs: UserOutput[] = []
    for (const [index, { fd }] of this.#outputs.entries()) {
      const size = sizes[index] as number
      const user = this.#keys[index]
      if (size > 0 && user) outputs.push({ user, content: readWhole(fd, size) })
    }
    const events = eventBytes === 0 ? new Uint8Array() : readWhole(this.#events as number, eventBytes)
    const fault = checkEvents(events, this.#takesPrivateEvents)
    return { outputs: fault === null ? withEvents(outputs, events) : [], reason: fault }
  }

  /**
   * Idempotent.
   *
   * @param isOver whether every process that held these descriptors has certainly ended
   */
  close(isOver: boolean): void {
    this.closeGiven()
    this.#closeList()
    if (this.#events !== undefined) closeQuietly(this.#events)
    this.#events = undefined
    this.#options.clock?.finish()
    if (this.#marks !== undefined) closeQuietly(this.#marks)
    this.#marks = undefined
    this.#options.outputs.giveBack(this.#outputs.splice(0), isOver)
  }

  /** Users without input share /dev/null. A contract can notice this, so every node must do the same. */
  #openUser({ key, inputs }: ExecutionUser): void {
    const { files, outputs } = this.#options
    const hasInput = inputs.some((content) => content.length > 0)
    const input = hasInput ? this.#give(files.openContent(inputs)) : this.#openEmpty()
    const output = outputs.open()
    this.#outputs.push(output)
    this.#keys.push(key)
    this.users.push(input, output.fd)
  }

  /**
   * Returns the descriptor's number in the contract. The file is always new, because the launcher resets a reused file
   * only if it is a user's output.
   */
  #openEvents(): number {
    this.#events = this.#options.files.openAppend()
    this.users.push(this.#events)
    return this.common.length + this.users.length - 1
  }

  #openMarks(): number {
    this.#marks = this.#options.files.openAppend()
    this.#options.clock?.follow(this.#marks)
    this.users.push(this.#marks)
    return this.common.length + this.users.length - 1
  }

  #openEmpty(): number {
    this.#empty ??= this.#give(openSync('/dev/null', constants.O_RDONLY))
    return this.#empty
  }

  #give(fd: number): number {
    this.#given.push(fd)
    return fd
  }

  #closeList(): void {
    if (this.#list !== null) closeQuietly(this.#list)
    this.#list = null
  }

  #measure(sizeOf: (output: OutputFile) => number): { sizes: number[]; eventBytes: number; reason: string | null } {
    const { userOutputBytes, ledgerOutputBytes } = this.#options.limits
    const eventBytes = this.#events === undefined ? 0 : fstatSync(this.#events).size
    const sizes: number[] = []
    const result = (reason: string | null) => ({ sizes, eventBytes, reason })
    const tooMuch = `output limit of ${ledgerOutputBytes} bytes for a ledger`
    if (eventBytes > EVENT_LIMITS.bytes) return result(TOO_MANY_EVENT_BYTES)
    let total = eventBytes
    for (const output of this.#outputs) {
      const size = sizeOf(output)
      if (size > userOutputBytes) return result(`output limit of ${userOutputBytes} bytes for a user`)
      total += size
      if (total > ledgerOutputBytes) break
      sizes.push(size)
    }
    return result(total > ledgerOutputBytes ? tooMuch : null)
  }
}
