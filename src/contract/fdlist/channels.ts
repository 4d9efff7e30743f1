/**
 * The file descriptors of one execution under the `fdlist` interface (protocols/contract.md).
 *
 * The contract reads a JSON object from standard input (the "fd list") that names an input and an output descriptor for
 * each user. Inputs and outputs are unlinked temporary files, so neither side ever blocks on them. The inputs are
 * filled before the start, the outputs' sizes are polled against the limits, and the outputs are read after the exit.
 */

import { constants, fstatSync, openSync } from 'node:fs'
import { checkEvents, EVENT_LIMITS, TOO_MANY_EVENT_BYTES } from '../../base/codec/events/list.ts'
import type { UserOutput } from '../../base/model/index.ts'
import { MessageChannel } from '../party-line/message-channel.ts'
import { takesEvents, takesPrivateEvents, withEvents } from '../run/events.ts'
import type { Channels } from '../run/supervisor.ts'
import type { RunContext } from '../run/types.ts'
import { closeQuietly, readWhole } from '../temp-files.ts'
import type { ExecutionUser } from '../types.ts'
import type { OutputFile } from './output-files.ts'
import { ReadingEnd } from './reading-end.ts'
import { encodeFdList, type FdPair } from './stdin.ts'

/** The descriptor numbers of the party line in the contract. */
const NPL_READ_FD = 3
const NPL_WRITE_FD = 4
/** Every output file is measured at least once in this many polls. */
const FULL_POLL_EVERY = 16

/** The descriptors of one execution. */
export class FdListChannels implements Channels {
  /** Five that every contract gets, an input and an output for each user, and then those of events and marks. */
  readonly fds: number[] = []
  readonly #context: RunContext
  readonly #outputs: OutputFile[] = []
  /** The two ends of the party line. A read has none, and gets /dev/null instead. */
  #reading: ReadingEnd | undefined
  #writing: MessageChannel | undefined
  #empty: number | null = null
  #events: number | undefined
  #marks: number | undefined
  /** The used bytes of the file system before the contract ran. */
  #usedBefore: number | null = null
  #polls = 0
  /** True once every process that held the outputs has certainly ended. */
  #areFree = false
  /** The node closes these descriptors once the contract has its copies. */
  readonly #given: number[] = []

  constructor(context: RunContext) {
    this.#context = context
  }

  /** Writes the inputs and opens the outputs. The contract must not be running yet. Throws a system error. */
  fill(): void {
    const { options, execution, spec, clock } = this.#context
    const { libc, files, stdout, stderr } = this.#context.tools
    const isRead = options.readOnly !== undefined
    if (!isRead) {
      this.#writing = new MessageChannel(libc.openChannel('one-way'), spec.limits.nplMessageBytes)
      this.#reading = new ReadingEnd(libc)
    }
    const nplRead = this.#reading?.childEnd ?? this.#give(openSync('/dev/null', constants.O_RDWR))
    // Standard input lists the other descriptors, and so is made last.
    this.fds.push(-1, stdout.open(), stderr.open(), nplRead, this.#writing?.childEnd ?? nplRead)
    const users = new Map(execution.users.map((user) => [user.key, this.#openUser(user)]))
    const events = takesEvents(execution, isRead) ? this.#openEvents() : undefined
    const budgeted = clock?.facts(this.#openMarks())
    const list = encodeFdList(
      execution,
      options.publicKey,
      [NPL_READ_FD, NPL_WRITE_FD],
      users,
      isRead,
      events,
      budgeted
    )
    this.fds[0] = this.#give(files.openContent([list]))
    this.#usedBefore = files.usedBytes()
  }

  onStarted(): void {
    const { partyLine, hasUsedPartyLine, onStarted } = this.#context
    const reading = this.#reading
    this.#given.splice(0).forEach(closeQuietly)
    reading?.closeChildEnd()
    if (reading !== undefined) partyLine.start(() => reading.open())
    this.#writing?.start(partyLine, hasUsedPartyLine)
    onStarted()
  }

  check(): string | null {
    return this.#checkOutputs() ?? this.#context.clock?.poll() ?? null
  }

  onEnded(areFree: boolean): void {
    this.#areFree = areFree
    this.#context.partyLine.stopDelivery()
    this.#writing?.drain()
  }

  /**
   * Returns the reason if a running contract has exceeded an output limit.
   *
   * Measuring thousands of files is skipped while the file system has grown too little. It still happens periodically,
   * because other processes may have freed space.
   */
  #checkOutputs(): string | null {
    const { files, outputs } = this.#context.tools
    const { limits } = this.#context.spec
    const isDue = this.#polls++ % FULL_POLL_EVERY === FULL_POLL_EVERY - 1
    const grown = (files.usedBytes() ?? Number.POSITIVE_INFINITY) - (this.#usedBefore ?? 0)
    if (!isDue && grown <= Math.min(limits.userOutputBytes, limits.ledgerOutputBytes, EVENT_LIMITS.bytes)) return null
    return this.#measure((output) => outputs.measure(output)).reason
  }

  /** Returns the outputs of a contract that has exited, sorted by user key, or the limit that they exceed. */
  collect(): { outputs: UserOutput[]; reason: string | null } {
    const { options, execution, tools } = this.#context
    const { sizes, eventBytes, reason } = this.#measure((output) => tools.outputs.finish(output))
    if (reason !== null) return { outputs: [], reason }
    const outputs: UserOutput[] = []
    for (const [index, { fd }] of this.#outputs.entries()) {
      const size = sizes[index] as number
      const user = execution.users[index]?.key
      if (size > 0 && user) outputs.push({ user, content: readWhole(fd, size) })
    }
    const events = eventBytes === 0 ? new Uint8Array() : readWhole(this.#events as number, eventBytes)
    const fault = checkEvents(events, takesPrivateEvents(execution, options.readOnly !== undefined))
    return { outputs: fault === null ? withEvents(outputs, events) : [], reason: fault }
  }

  /** Idempotent. */
  close(): void {
    this.#given.splice(0).forEach(closeQuietly)
    if (this.#events !== undefined) closeQuietly(this.#events)
    this.#events = undefined
    this.#context.clock?.finish()
    if (this.#marks !== undefined) closeQuietly(this.#marks)
    this.#marks = undefined
    this.#context.tools.outputs.giveBack(this.#outputs.splice(0), this.#areFree)
    this.#reading?.close()
    this.#writing?.close()
  }

  /** Users without input share /dev/null. A contract can notice this, so every node must do the same. */
  #openUser({ inputs }: ExecutionUser): FdPair {
    const { files, outputs } = this.#context.tools
    const hasInput = inputs.some((content) => content.length > 0)
    const input = hasInput ? this.#give(files.openContent(inputs)) : this.#openEmpty()
    const output = outputs.open()
    this.#outputs.push(output)
    return [this.fds.push(input) - 1, this.fds.push(output.fd) - 1]
  }

  /**
   * Returns the descriptor's number in the contract. The file is always new, because the launcher resets a reused file
   * only if it is a user's output.
   */
  #openEvents(): number {
    this.#events = this.#context.tools.files.openAppend()
    return this.fds.push(this.#events) - 1
  }

  #openMarks(): number {
    this.#marks = this.#context.tools.files.openAppend()
    this.#context.clock?.follow(this.#marks)
    return this.fds.push(this.#marks) - 1
  }

  #openEmpty(): number {
    this.#empty ??= this.#give(openSync('/dev/null', constants.O_RDONLY))
    return this.#empty
  }

  #give(fd: number): number {
    this.#given.push(fd)
    return fd
  }

  #measure(sizeOf: (output: OutputFile) => number): { sizes: number[]; eventBytes: number; reason: string | null } {
    const { userOutputBytes, ledgerOutputBytes } = this.#context.spec.limits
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
