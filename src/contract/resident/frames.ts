/**
 * Encodes and parses the frames between the node and a resident program, which is a contract that stays alive between
 * executions (protocols/resident.md). A frame is a line `<kind> <key> <length>` followed by that many bytes. The node
 * sends `input` frames and then `ledger`; the program answers with frames such as `output`, and ends with `done`. The
 * program is untrusted, so the parser enforces the output limits.
 */

import { checkEvents, EVENT_LIMITS, TOO_MANY_EVENT_BYTES } from '../../base/codec/events/list.ts'
import type { PublicKey, UserOutput } from '../../base/model/index.ts'
import { WIRE, wireOf, YOUNG_LEDGERS } from '../../base/model/wire.ts'
import type { ContractLimits } from '../limits.ts'
import { takesEvents, takesPrivateEvents, withEvents } from '../run/events.ts'
import type { Execution } from '../types.ts'
import { WRITE_LIMITS } from './writes.ts'

const HEAD = /^(?:output ([0-9a-f]{64})|(party|write|sqlite|events|local|undo|done) -) (0|[1-9]\d{0,14})\n/
/** No head that fits the pattern is longer. */
const HEAD_BYTES = 96
const VERSION_BYTES_MAX = 32
const NOTE_BYTES_MAX = 32 * 1024
/** A ledger has at most this many requests. */
const LOCAL_FRAMES_MAX = 65_536
const DONE_FRAME = [...Buffer.from('done - 0\n')]
const NOTHING = Buffer.alloc(0)

export const STANDARD_INPUT = Buffer.from('{"hotpocket": 0.1, "mver": 1, "resident": [3, 4], "type": "binexec"}\n')

export const headOf = (kind: string, key: string, bytes: number): string => `${kind} ${key} ${bytes}\n`

/** In these ledgers, an adapter may begin the times of files without being asked to (adapters/http/file-times.ts). */
const isFounding = ({ seq, config, isYoung }: Execution): boolean =>
  (isYoung ?? seq <= YOUNG_LEDGERS) &&
  config !== undefined &&
  config.program === undefined &&
  wireOf(config) >= WIRE.fileTimes

/** The frames that start an execution, and each of its following reads. */
export function encodeExecution(execution: Execution, pubkey: PublicKey, isRead: boolean, budgeted?: object): Buffer {
  const { config, lcl, unl, timeMs, secret, stateRoot = lcl } = execution
  const ofKind = isRead
    ? { readonly: true, state: stateRoot, changed: execution.changed }
    : { secret, timems: secret && timeMs, founding: secret && isFounding(execution) ? 1 : undefined, writes: true }
  const facts = {
    events: takesEvents(execution, isRead) || undefined,
    undone: budgeted && !isRead ? (execution.undone ?? []) : undefined,
    httpRefusals: !isRead && secret && config && wireOf(config) >= WIRE.httpRefusals ? 1 : undefined,
    idleFailed: execution.idleFailed && 1,
    lcl,
    order: execution.order,
    partyRecord: execution.partyRecord,
    privateEvents: takesPrivateEvents(execution, isRead) ? 1 : undefined,
    pubkey,
    time: String(Math.floor(timeMs / 1000)),
    unl
  }
  // The reads differ only in their users, so the rest of the object is written once.
  const shared = JSON.stringify(Object.assign(facts, ofKind, budgeted)).slice(0, -1)
  // A path in `changed` may have characters of several bytes.
  const extraBytes = Buffer.byteLength(shared) - shared.length
  const parts: Uint8Array[] = []
  let text = ''
  for (const users of usersOfEach(execution)) {
    for (const { key, inputs } of users) {
      const bytes = inputs.reduce((sum, { length }) => sum + length, 0)
      if (bytes === 0) continue
      parts.push(Buffer.from(text + headOf('input', key, bytes)))
      text = ''
      for (const input of inputs) parts.push(input)
    }
    const download = users[0]?.download === undefined ? '' : `,"download":"${users[0].download}"`
    const ledger = `${shared}${download},"users":${JSON.stringify(users.map(({ key }) => key).sort())}}`
    text += headOf('ledger', '-', ledger.length + extraBytes) + ledger
  }
  parts.push(Buffer.from(text))
  return Buffer.concat(parts)
}

/** The users of an execution, and then those of each following read. */
export const usersOfEach = ({ users, following = [] }: Execution): Execution['users'][] => [
  users,
  ...following.map((user) => [user])
]

/** The contract has broken the protocol or a limit. The message is the reason of the execution's failure. */
export class FrameFault extends Error {}

/** Collects bytes in one buffer, so that many tiny frames take no more memory than one large frame. */
class Bytes {
  #buffer: Buffer
  length = 0

  /** @param room if it has the final size, nothing is copied as the bytes grow */
  constructor(room: Buffer = NOTHING) {
    this.#buffer = room
  }

  add(chunk: Buffer): void {
    const needed = this.length + chunk.length
    if (needed > this.#buffer.length) {
      const grown = Buffer.allocUnsafe(Math.max(needed, 2 * this.length))
      if (this.length > 0) grown.set(this.content)
      this.#buffer = grown
    }
    this.#buffer.set(chunk, this.length)
    this.length = needed
  }

  get content(): Buffer {
    return this.length === this.#buffer.length ? this.#buffer : this.#buffer.subarray(0, this.length)
  }
}

/**
 * Lends the memory for a program's frames `write`, which the node needs only until it has scanned the state. A busy
 * database sends tens of megabytes in each ledger, and a new buffer for each would force a full garbage collection.
 */
export class WriteRoom {
  #last: WeakRef<Buffer> | undefined

  /** Overwrites what was lent before. */
  lend(bytes: number): Buffer {
    const last = this.#last?.deref()
    if (last !== undefined && last.length >= bytes) return last
    // Memory that is never written takes no room, so the next frame may as well be larger.
    const room = Buffer.allocUnsafeSlow(Math.min(2 * bytes, WRITE_LIMITS.bytes))
    this.#last = new WeakRef(room)
    return room
  }
}

/** Reads what a contract sends in one execution. Each length is checked before any of its bytes is kept. */
export class AnswerReader {
  isDone = false
  /** The note of the frame `undo`, which ends the run. */
  undoNote: Buffer | null = null
  readonly #limits: ContractLimits
  /** Gives the ledger's own string for a key. One that is cut out of a frame's head is slow to compare. */
  readonly #users = new Map<PublicKey, PublicKey>()
  readonly #onParty: ((message: Uint8Array) => void) | null
  readonly #outputs = new Map<PublicKey, Bytes>()
  readonly #writes: Bytes[] = []
  /** Null where the program may send none. */
  readonly #local: Bytes[] | null
  readonly #writeRoom: WriteRoom
  /** Null where the program may emit none. */
  readonly #events: Bytes | null
  readonly #takesPrivateEvents: boolean
  #outputBytes = 0
  #localBytes = 0
  #writeBytes = 0
  #sqliteVersion: Bytes | undefined
  #note: Bytes | undefined
  #partialHead: Buffer = NOTHING
  #body: { into: Bytes; missing: number; isParty: boolean } | null = null

  /** @param onParty null in a read */
  constructor(
    execution: Execution,
    limits: ContractLimits,
    onParty: ((message: Uint8Array) => void) | null,
    users = execution.users,
    writeRoom = new WriteRoom()
  ) {
    this.#limits = limits
    this.#writeRoom = writeRoom
    for (const { key } of users) this.#users.set(key, key)
    this.#events = takesEvents(execution, onParty === null) ? new Bytes() : null
    this.#takesPrivateEvents = takesPrivateEvents(execution, onParty === null)
    const takesLocal =
      onParty !== null && execution.config !== undefined && wireOf(execution.config) >= WIRE.stayingServers
    this.#local = takesLocal ? [] : null
    this.#onParty = onParty
  }

  /** The bytes of each frame `local`. */
  get localOutputs(): Buffer[] {
    return this.#local?.map(({ content }) => content) ?? []
  }

  /** The non-empty outputs and the events, sorted by key. */
  get outputs(): UserOutput[] {
    const outputs: UserOutput[] = []
    for (const [user, { content }] of this.#outputs) if (content.length > 0) outputs.push({ user, content })
    return withEvents(outputs, this.#events?.content ?? NOTHING)
  }

  get sqliteVersion(): string | undefined {
    return this.#sqliteVersion?.content.toString('latin1')
  }

  /** The bytes of each frame `write`. */
  get writes(): Buffer[] {
    return this.#writes.map(({ content }) => content)
  }

  /** Parses a chunk, and returns how many of its bytes follow `done`. @throws FrameFault */
  take(chunk: Buffer): number {
    const bytes = this.#partialHead.length === 0 ? chunk : Buffer.concat([this.#partialHead, chunk])
    this.#partialHead = NOTHING
    let at = 0
    while (at < bytes.length && !this.isDone && this.undoNote === null)
      at = this.#body === null ? this.#takeHead(bytes, at) : this.#takeBody(bytes, at)
    return bytes.length - at
  }

  /** Like `#takeBody`, it returns the position after what it has taken. */
  #takeHead(bytes: Buffer, at: number): number {
    // Half of all frames in a group of reads are this one.
    if (DONE_FRAME.every((byte, index) => bytes[at + index] === byte)) {
      this.#finish()
      return at + DONE_FRAME.length
    }
    const text = bytes.toString('latin1', at, at + HEAD_BYTES)
    const [head, user, kind, digits] = HEAD.exec(text) ?? []
    if (head === undefined) {
      if (text.length === HEAD_BYTES || text.includes('\n')) throw new FrameFault('it wrote a malformed frame')
      this.#partialHead = Buffer.from(bytes.subarray(at))
      return bytes.length
    }
    const missing = Number(digits)
    if (user !== undefined) this.#body = { into: this.#admitOutput(user, missing), missing, isParty: false }
    else if (kind === 'party') this.#body = { into: this.#admitParty(missing), missing, isParty: true }
    else if (kind === 'write') this.#body = { into: this.#admitWrite(missing), missing, isParty: false }
    else if (kind === 'events') this.#body = { into: this.#admitEvents(missing), missing, isParty: false }
    else if (kind === 'local') this.#body = { into: this.#admitLocal(missing), missing, isParty: false }
    else if (kind === 'sqlite') this.#body = { into: this.#admitVersion(missing), missing, isParty: false }
    else if (kind === 'undo') this.#body = { into: this.#admitNote(missing), missing, isParty: false }
    else throw new FrameFault('it wrote a malformed frame')
    return at + head.length
  }

  #takeBody(bytes: Buffer, at: number): number {
    const body = this.#body as { into: Bytes; missing: number; isParty: boolean }
    const part = bytes.subarray(at, at + body.missing)
    body.into.add(part)
    body.missing -= part.length
    if (body.missing === 0) {
      this.#body = null
      if (body.into === this.#note) this.undoNote = body.into.content
      // As under `fdlist`, empty party line messages are dropped, and so are those of a read.
      if (body.isParty && body.into.length > 0) this.#onParty?.(body.into.content)
    }
    return at + part.length
  }

  #finish(): void {
    const fault = this.#events === null ? null : checkEvents(this.#events.content, this.#takesPrivateEvents)
    if (fault !== null) throw new FrameFault(fault)
    this.isDone = true
  }

  #admitOutput(named: string, bytes: number): Bytes {
    const { userOutputBytes } = this.#limits
    const user = this.#users.get(named)
    if (user === undefined) throw new FrameFault('it wrote to a user whom the ledger does not list')
    const earlier = this.#outputs.get(user)
    if ((earlier?.length ?? 0) + bytes > userOutputBytes)
      throw new FrameFault(`output limit of ${userOutputBytes} bytes for a user`)
    this.#countOutput(bytes)
    const output = earlier ?? new Bytes(Buffer.allocUnsafe(bytes))
    this.#outputs.set(user, output)
    return output
  }

  #admitEvents(bytes: number): Bytes {
    if (this.#events === null) throw new FrameFault('it wrote a malformed frame')
    if (this.#events.length + bytes > EVENT_LIMITS.bytes) throw new FrameFault(TOO_MANY_EVENT_BYTES)
    this.#countOutput(bytes)
    return this.#events
  }

  #admitLocal(bytes: number): Bytes {
    if (this.#local === null || this.#local.length === LOCAL_FRAMES_MAX)
      throw new FrameFault('it wrote a malformed frame')
    const { ledgerOutputBytes } = this.#limits
    this.#localBytes += bytes
    if (this.#localBytes > ledgerOutputBytes)
      throw new FrameFault(`limit of ${ledgerOutputBytes} bytes of local outputs`)
    const body = new Bytes(Buffer.allocUnsafe(bytes))
    this.#local.push(body)
    return body
  }

  #countOutput(bytes: number): void {
    const { ledgerOutputBytes } = this.#limits
    this.#outputBytes += bytes
    if (this.#outputBytes > ledgerOutputBytes)
      throw new FrameFault(`output limit of ${ledgerOutputBytes} bytes for a ledger`)
  }

  #admitNote(bytes: number): Bytes {
    if (this.#onParty === null || bytes === 0 || bytes > NOTE_BYTES_MAX)
      throw new FrameFault('it wrote a malformed frame')
    this.#note = new Bytes()
    return this.#note
  }

  #admitVersion(bytes: number): Bytes {
    if (bytes > VERSION_BYTES_MAX) throw new FrameFault('it wrote a malformed frame')
    this.#sqliteVersion = new Bytes()
    return this.#sqliteVersion
  }

  #admitWrite(bytes: number): Bytes {
    if (this.#onParty === null) throw new FrameFault('it asked for a write in a read')
    this.#writeBytes += bytes
    if (this.#writes.length === WRITE_LIMITS.frames || this.#writeBytes > WRITE_LIMITS.bytes)
      throw new FrameFault(`limit of ${WRITE_LIMITS.frames} frames "write" with ${WRITE_LIMITS.bytes} bytes`)
    const body = new Bytes(this.#writes.length === 0 ? this.#writeRoom.lend(bytes) : Buffer.allocUnsafe(bytes))
    this.#writes.push(body)
    return body
  }

  #admitParty(bytes: number): Bytes {
    const { nplMessageBytes } = this.#limits
    if (bytes > nplMessageBytes) throw new FrameFault(`party line message of more than ${nplMessageBytes} bytes`)
    return new Bytes()
  }
}
