/**
 * The file descriptors of one execution under the `hotpocket` interface: standard input, the logs, one file with all
 * inputs, a control socket, a party line socket, and an output socket for each user. The supervisor calls the hooks of
 * this class as the process starts, runs and exits.
 */

import { NPL_MESSAGE_BYTES_MAX } from '../limits.ts'
import { MessageChannel } from '../party-line/message-channel.ts'
import type { Channels } from '../run/supervisor.ts'
import type { RunContext } from '../run/types.ts'
import { closeQuietly } from '../temp-files.ts'
import type { PeerChanges } from '../types.ts'
import { parseControlMessage } from './control.ts'
import { OutputStreams } from './output-streams.ts'
import { openPacketStream } from './packet-stream.ts'
import { OWN_KILL } from './preload.ts'
import type { EncodedExecution } from './stdin.ts'

/** Control messages beyond this many in one execution are not parsed, so that a flood costs the node little. */
const CONTROL_MESSAGES_MAX = 256
/** A message this short can only be `npl_end` or `own_kill`, on which the end of the run depends. */
const SHORT_BYTES = 20

/** The descriptors of one execution. */
export class HotPocketChannels implements Channels {
  readonly fds: number[] = []
  readonly outputs: OutputStreams
  readonly peerChanges: PeerChanges[] = []
  hasAnnouncedKill = false
  readonly #context: RunContext
  readonly #control: MessageChannel
  /** Null in a read-only run. */
  readonly #npl: MessageChannel | null = null
  /** The node closes these descriptors once the contract has its copies. */
  readonly #given: number[] = []
  #controlMessages = 0

  /** Throws a system error. */
  constructor(context: RunContext, { stdin, inputs, users }: EncodedExecution) {
    const { libc, files, stdout, stderr } = context.tools
    const { limits } = context.spec
    this.#context = context
    this.outputs = new OutputStreams(libc, limits)
    this.#control = new MessageChannel(libc.openChannel('two-way'), NPL_MESSAGE_BYTES_MAX)
    try {
      this.#give(files.openContent([stdin]))
      this.fds.push(stdout.open(), stderr.open())
      this.#give(files.openContent([inputs]))
      this.fds.push(this.#control.childEnd)
      if (context.options.readOnly === undefined) {
        this.#npl = new MessageChannel(libc.openChannel('two-way'), limits.nplMessageBytes)
        this.fds.push(this.#npl.childEnd)
      }
      for (const user of users) this.#give(this.outputs.open(user))
    } catch (error) {
      this.close()
      throw error
    }
  }

  onStarted(): void {
    const { partyLine, hasUsedPartyLine, onStarted } = this.#context
    const npl = this.#npl
    this.#given.splice(0).forEach(closeQuietly)
    this.outputs.start()
    this.#control.start({ onMessage: (data) => this.#obey(data), onClosed: () => {} })
    if (npl === null) return
    partyLine.start(() => openPacketStream(npl))
    npl.start(partyLine, hasUsedPartyLine)
    onStarted()
  }

  check(): string | null {
    return this.outputs.failure
  }

  onEnded(): void {
    this.#context.partyLine.stopDelivery()
    this.#npl?.drain()
    this.#control.drain()
    this.outputs.drain()
  }

  /** Idempotent. */
  close(): void {
    this.#given.splice(0).forEach(closeQuietly)
    this.outputs.close()
    this.#control.close()
    this.#npl?.close()
  }

  #give(fd: number): void {
    this.#given.push(fd)
    this.fds.push(fd)
  }

  #obey(data: Uint8Array): void {
    if (data.length > SHORT_BYTES && ++this.#controlMessages > CONTROL_MESSAGES_MAX) return
    const message = parseControlMessage(data)
    if (message?.type === OWN_KILL) this.hasAnnouncedKill = true
    if (message === null || message.type === OWN_KILL || this.#npl === null) return
    if (message.type === 'peer_changeset') this.peerChanges.push({ add: message.add, remove: message.remove })
    // The contract can still send, so a message that it has not waited for is not lost.
    else this.#npl.endSending()
  }
}
