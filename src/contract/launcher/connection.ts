import { type OnReadOpts, Socket, type SocketConstructorOpts } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import type { Libc } from '../../base/system/libc.ts'
import { closeQuietly } from '../temp-files.ts'
import { decodeReport, encodeOrder, type Order, REPORT_BYTES, type Report } from './protocol.ts'

/** SCM_MAX_FD of Linux. */
const FDS_PER_MESSAGE = 253
/** An execution has at most four reports. Only an unconfined contract could forge more. */
const REPORTS_MAX = 16

export type ConnectionCalls = Pick<Libc, 'openMessageSockets' | 'openPipe' | 'send'>

/** Sends orders to a launcher over a socket. Its reports come over a pipe, on which the event loop can wait. */
export class LauncherConnection {
  /** The caller passes these to the launcher, and closes them. */
  readonly childEnds: [orders: number, reports: number]
  readonly #libc: ConnectionCalls
  readonly #orders: number
  readonly #pipe: Socket
  readonly #reports: Report[] = []
  #wake = (): void => {}
  #isOpen = true

  /** Throws a system error. */
  constructor(libc: ConnectionCalls) {
    this.#libc = libc
    const orders = libc.openMessageSockets()
    let reports: [number, number]
    try {
      reports = libc.openPipe()
    } catch (error) {
      orders.forEach(closeQuietly)
      throw error
    }
    this.#orders = orders[0]
    this.childEnds = [orders[1], reports[1]]
    const buffer = Buffer.alloc(REPORTS_MAX * REPORT_BYTES)
    const options: SocketConstructorOpts & { onread: OnReadOpts } = {
      fd: reports[0],
      writable: false,
      onread: { buffer, callback: (size) => this.#receive(buffer, size) }
    }
    const close = () => this.close()
    this.#pipe = new Socket(options).on('end', close).on('error', close).resume().unref()
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** Sends the contract's descriptors, unless the launcher has exited. Throws a system error. */
  async order(order: Order, fds: readonly number[]): Promise<void> {
    const bytes = encodeOrder(order)
    for (let index = 0; index < fds.length && this.#isOpen;) {
      const result = this.#libc.send(this.#orders, bytes, fds.slice(index, index + FDS_PER_MESSAGE))
      if (result === 'closed') return
      if (result === 'full') await delay(1)
      else index += FDS_PER_MESSAGE
    }
  }

  /** Waits for the next report. Returns null once the launcher has exited. */
  async next(): Promise<Report | null> {
    if (this.#reports.length === 0 && this.#isOpen) {
      this.#pipe.ref()
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
      this.#pipe.unref()
    }
    return this.#reports.shift() ?? null
  }

  /** An idle launcher exits when its connection closes. Idempotent. */
  close(): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    closeQuietly(this.#orders)
    this.#pipe.destroy()
    this.#wake()
  }

  /** A report never arrives in parts, because small writes to a pipe are atomic. */
  #receive(buffer: Buffer, size: number): true {
    for (let offset = 0; offset < size; offset += REPORT_BYTES) this.#reports.push(decodeReport(buffer, offset))
    if (this.#reports.length > REPORTS_MAX) this.close()
    this.#wake()
    return true
  }
}
