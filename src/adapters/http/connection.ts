/**
 * One connection from the adapter to the server.
 *
 * A TCP connection that ends in the usual way stays in the kernel for a minute (TIME_WAIT). A restarted server could
 * not bind its port meanwhile unless it sets SO_REUSEADDR, and the adapter could not use the same source port again.
 * So the adapter lets the server close first, and then resets the connection. Node's HTTP client would close a socket
 * by itself, and therefore gets this stream in its place.
 */
import { existsSync, readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { running } from '../../sdk/node/ledger-secrets.ts'
import { IS_SANDBOXED } from '../machine.ts'
import type { StoredBody } from './message.ts'

export interface TcpAddress {
  host: string
  port: number
  localAddress?: string
  /** Without it, the kernel chooses the source port. */
  localPort?: number
}

export type Address = TcpAddress | { path: string }

/** How long the server gets to close the connection after its response. */
const CLOSE_WAIT_MS = 100
const PIECE_BYTES = 1024 * 1024
/** A unix socket shows a reader's progress only by the writes that end, so its pieces fit its buffer. */
const UNIX_PIECE_BYTES = 128 * 1024

/** They lie above the ports that Linux gives out by itself. */
const SOURCE_PORTS = { first: 61_000, count: 512 }

const last = { ledger: '', index: -1 }

/**
 * A server may store or show its caller's port, so a request of a ledger comes from the same one on all nodes. A server
 * may also tell connections apart by it, so it is never that of the request before. Each ledger begins at a port that
 * follows from its hash, because a node that has just started does not know how many requests there have been.
 */
export function withAgreedSource(address: Address): Address {
  // Outside a sandbox, another program may have that port.
  if ('path' in address || !IS_SANDBOXED) return address
  const { first, count } = SOURCE_PORTS
  const ledger = running.facts?.lcl ?? ''
  let index = ledger === last.ledger ? Math.max(0, last.index) : Number.parseInt(ledger.slice(-4), 16) % count
  while (index === last.index || first + index === address.port) index = (index + 1) % count
  Object.assign(last, { ledger, index })
  return { ...address, localPort: first + index }
}

/** Counts the bytes that the kernel holds on their way from one local port to another. Only Linux tells. */
function countQueued(from: number, to: number): number {
  let bytes = 0
  for (const table of ['/proc/net/tcp', '/proc/net/tcp6'].filter(existsSync))
    for (const row of readFileSync(table, 'latin1').matchAll(/:(\w{4}) \w+:(\w{4}) 01 (\w{8}):(\w{8})/g)) {
      const [local, remote, sending = 0, received = 0] = row.slice(1).map((hex) => Number.parseInt(hex, 16))
      if (local === from && remote === to) bytes += sending
      if (local === to && remote === from) bytes += received
    }
  return bytes
}

/** Each read of a stored body loads a whole file, so small pieces are cut from larger ones. */
function* readPieces(body: StoredBody, bytes: number): Generator<Buffer> {
  for (let start = 0; start < body.size; start += PIECE_BYTES) {
    const read = body.read(start, start + PIECE_BYTES)
    for (let at = 0; at < read.length; at += bytes) yield read.subarray(at, at + bytes)
  }
}

export class Connection extends Duplex {
  readonly #socket: Socket
  readonly #address: Address
  /** The bytes of a stored body that the socket has yet to get. */
  #unsent = 0

  constructor(address: Address) {
    super()
    this.#address = address
    this.#socket = connect({ ...address, allowHalfOpen: true, noDelay: true })
      .on('data', (chunk) => this.destroyed || this.push(chunk))
      .on('end', () => this.push(null))
      // The HTTP client must first get the bytes that came before the error.
      .on('error', (error) => setImmediate(() => this.destroy(error)))
  }

  /** The HTTP client takes each chunk at once, so nothing needs to be held back. */
  override _read(): void {}

  /** The request leaves in one write. A second one would fail if the server has answered and closed by then. */
  override _writev(chunks: { chunk: Buffer }[], done: () => void): void {
    const bytes = Buffer.concat(chunks.map(({ chunk }) => chunk))
    if (bytes.length === 0) done()
    else this.#socket.write(bytes, () => done())
  }

  /**
   * Splits a body into the part that leaves with the head, and any rest for `sendBody`. That part overfills a unix socket,
   * so a server that refuses the head meets no second write.
   */
  split(body: Buffer): [Buffer, StoredBody?] {
    const firstBytes = 4 * UNIX_PIECE_BYTES
    if (!('path' in this.#address) || body.length <= firstBytes) return [body]
    const rest = body.subarray(firstBytes)
    return [body.subarray(0, firstBytes), { size: rest.length, read: (start, end) => rest.subarray(start, end) }]
  }

  /**
   * Sends a body after the head, with one piece in memory. It stops early if the server ends the connection.
   *
   * @throws if the body cannot be read
   */
  async sendBody(body: StoredBody): Promise<void> {
    const socket = this.#socket
    this.#unsent = body.size
    let wake = (): void => {}
    socket.once('end', () => wake())
    for (const piece of readPieces(body, 'path' in this.#address ? UNIX_PIECE_BYTES : PIECE_BYTES)) {
      // A server may answer early and close. A write would then fail and discard that response, so the socket is polled
      // first, which takes up to two turns of the event loop.
      await nextTurn()
      await nextTurn()
      if (!socket.readable) return
      await new Promise<void>((resolve) => {
        wake = resolve
        this.#unsent -= piece.length
        socket.write(piece, () => resolve())
      })
    }
  }

  /** Counts the bytes that the server has yet to read, except those in a unix socket, which outlast its closing. */
  countUnread(): number {
    const { localPort, remotePort, writableLength } = this.#socket
    return this.#unsent + writableLength + (localPort && remotePort ? countQueued(localPort, remotePort) : 0)
  }

  /** Returns true as soon as the server has ended the connection, or false after this time. */
  async endsWithin(ms: number): Promise<boolean> {
    const socket = this.#socket
    if (!socket.readable) return true
    return await new Promise((resolve) => {
      const finish = (): void => {
        clearTimeout(timer)
        socket.off('end', finish).off('close', finish)
        resolve(!socket.readable)
      }
      const timer = setTimeout(finish, ms)
      socket.on('end', finish).on('close', finish)
    })
  }

  /**
   * Ends the connection. It waits for that only in a ledger, where a later connection will need the same source port.
   *
   * @param isComplete the server has sent its whole response
   */
  async release(isComplete: boolean): Promise<void> {
    const socket = this.#socket
    this.destroy()
    if ('path' in this.#address || socket.connecting || socket.destroyed) return void socket.destroy()
    const reset = (): unknown => socket.destroyed || socket.resetAndDestroy()
    const timer = setTimeout(reset, CLOSE_WAIT_MS)
    const closed = new Promise((resolve) => socket.once('close', resolve)).then(() => clearTimeout(timer))
    if (isComplete && !socket.readableEnded) socket.once('end', reset)
    else reset()
    if (this.#address.localPort !== undefined) return await closed
    // An execution lasts until nothing keeps the event loop alive.
    socket.unref()
    timer.unref()
  }
}
