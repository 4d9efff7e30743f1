/**
 * Gives the adapted program a deterministic clock and deterministic random bytes, which we call the agreed world.
 *
 * The node runs the adapter under a ptrace tracer (src/native/tracer), which answers the program's system calls for
 * time and randomness. Before each request and each start of a server, this file sends the tracer a "moment": a time
 * and a seed, both derived from the ledger and therefore equal on all nodes. protocols/agreed-world.md is the
 * specification.
 *
 * The world has two editions, and the adapter asks for the second, which a node offers from wire version 8 on. There the
 * program's timers follow a logical clock. They run by themselves during a request, a start and a shutdown. At all other
 * times they run only when this file lets an exact time pass, so a slow node runs no more of them than a fast one.
 */
import { readdirSync, readlinkSync, writeSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { running } from '../sdk/node/ledger-secrets.js'
import { hasOwnNetwork } from './machine.js'
import { deriveSeed } from './secret.js'

/** The tracer takes a write at this offset, plus one of `ORDERS`, as a command. See src/native/tracer/calls.h. */
const ORDER_OFFSET = 0x1f6870 * 2 ** 32
const ORDERS = { beginMoment: 0, chooseEdition: 2, endRequest: 3, catchUp: 4, passTime: 5, releaseTimers: 6 }
/** Only the agreed world has process ids above this. */
export const PID_BASE = 5_000_000
const TRACER_LINK = '/memfd:hp-tracer (deleted)'
/** In the first edition, a request that waits for the wall clock sees it step after this much real time. */
const PATIENCE_MS = 1000
/** The same for a server's start, which takes seconds, and whose threads may poll the clock meanwhile. */
const START_PATIENCE_MS = 10_000
/**
 * A server's start is dated this long before its first request. That request thus has the same time whether or not a
 * start was needed.
 */
const START_LEAD_NS = { standing: 1000n, logical: 2_000_000_000n }
/**
 * A start's timers run until the adapter notices that the server listens, which takes longer on a slow node. So all nodes
 * then run them up to this time after the start.
 */
const START_MS = 1000
/** The tracer serves src/native/preload under this path. */
const PRELOAD = '/proc/hp-preload.so'
const VARIABLES = {
  TZ: 'UTC',
  LANG: 'C.UTF-8',
  // OpenSSL has a generator for each thread, and chance decides which thread of libuv's pool takes a job.
  UV_THREADPOOL_SIZE: '1'
}

function findTracer(): number | null {
  const isTracer = (fd: string): boolean => {
    try {
      return readlinkSync(`/proc/self/fd/${fd}`) === TRACER_LINK
    } catch {
      return false
    }
  }
  const fd = process.platform === 'linux' ? readdirSync('/proc/self/fd').find(isTracer) : undefined
  return fd === undefined ? null : Number(fd)
}

const toNs = (ms: number): bigint => BigInt(Math.round(ms)) * 1_000_000n

/** Without a tracer or a secret, as in a read, it does nothing. The program then sees this machine's clock and bytes. */
class TracedWorld {
  #tracer = findTracer()
  #facts: typeof running.facts
  /** How many requests the program has got in this ledger. */
  #requests = 0
  /** Whether the tracer has granted the second edition. Undefined until the first moment. */
  #isLogical: boolean | undefined
  /** The real time for which the tracer may wait until the timers of one order have done their work. */
  patienceMs = 0

  /** True if the program's timers run only when this file lets them. */
  get isLogical(): boolean {
    return this.#isLogical === true
  }

  /** Turns the agreed world off, for the option `world: false`. */
  leave(): void {
    this.#tracer = null
  }

  /**
   * Returns the words that go before a program's command, and its variables.
   *
   * @param isRequest this run of the program serves one request, and ends
   */
  beginStart(isRequest: boolean): { prefix: string[]; env: Record<string, string> } {
    if (!this.#begin(true, isRequest)) return { prefix: [], env: {} }
    const preloads = this.#isLogical && { LD_PRELOAD: [PRELOAD, process.env.LD_PRELOAD ?? []].flat().join(':') }
    return { prefix: [`/proc/${process.pid}/fd/${this.#tracer}`, 'enter'], env: { ...VARIABLES, ...preloads } }
  }

  /** Call this once a new server listens. */
  async endStart(): Promise<void> {
    // The caller must be able to mark the wait as uncounted before it begins.
    await Promise.resolve()
    this.#runTimers(ORDERS.passTime, toNs(START_MS))
  }

  /** Call this just before a running server gets a request. */
  beginRequest(): void {
    this.catchUp()
    this.#begin(false, true)
  }

  /** Call this as soon as a request has been answered. It stops the timers, and later requests get a later time. */
  endRequest(): void {
    if (this.#isLogical) this.#order(ORDERS.endRequest)
  }

  /** Moves a server's clocks to just before the next request of this ledger, or beyond, and runs the timers that are due. */
  catchUp(beyondMs = 0): void {
    const ledger = this.#ledger()
    if (ledger !== null) this.#runTimers(ORDERS.catchUp, toNs(ledger.timems + this.#requests - 1 + beyondMs))
  }

  /** Lets exactly this time pass for a server. It takes real time too, or the server's clock would outrun the ledgers. */
  async pass(ms: number): Promise<void> {
    await delay(ms)
    this.skip(ms)
  }

  /** The same without the real time, for a caller that has waited already. */
  skip(ms: number): void {
    this.#runTimers(ORDERS.passTime, toNs(ms))
  }

  /** Lets the timers run by themselves again, for a server that is to shut down. */
  releaseTimers(): void {
    if (this.#isLogical) this.#order(ORDERS.releaseTimers)
  }

  #ledger(): { secret: string; timems: number } | null {
    const { facts } = running
    if (this.#tracer === null || facts?.secret === undefined || facts.timems === undefined) return null
    if (facts !== this.#facts) {
      this.#facts = facts
      this.#requests = 0
    }
    return { secret: facts.secret, timems: facts.timems }
  }

  /** The layout is that of `struct moment` in src/native/tracer/world.h. */
  #begin(isStart: boolean, isRequest: boolean): boolean {
    const ledger = this.#ledger()
    if (ledger === null) return false
    const number = isRequest ? this.#requests++ : this.#requests
    // The order also forgets how far earlier programs have moved the clock, which a node that has just started cannot know.
    if (this.#isLogical === undefined || (this.#isLogical && isStart && (!isRequest || number === 0)))
      this.#isLogical = this.#chooseEdition()
    // A ledger's time has no microseconds, but programs use them to seed generators and to make unique names.
    const microseconds = deriveSeed(ledger.secret, `time ${number}`).readUInt32BE() % 1000
    const leadNs = START_LEAD_NS[this.#isLogical ? 'logical' : 'standing']
    const timeNs = toNs(ledger.timems + number) + (isRequest ? BigInt(1000 * microseconds) : -leadNs)
    const numbers = BigInt64Array.of(timeNs, toNs(isRequest ? PATIENCE_MS : START_PATIENCE_MS), BigInt(isStart))
    const seed = deriveSeed(ledger.secret, `${isRequest ? 'request' : 'start'} ${number}`)
    this.#order(ORDERS.beginMoment, Buffer.concat([Buffer.from(numbers.buffer), seed]))
    return true
  }

  /** A tracer that does not offer the second edition answers as that of release 0.4 does, which does not know the order. */
  #chooseEdition(): boolean {
    try {
      this.#order(ORDERS.chooseEdition, Buffer.of(Number(hasOwnNetwork())))
      return true
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EINVAL') return false
      throw error
    }
  }

  /** Blocks until the program is idle again. */
  #runTimers(order: number, timeNs: bigint): void {
    if (this.#isLogical) this.#order(order, Buffer.from(BigInt64Array.of(timeNs, toNs(this.patienceMs)).buffer))
  }

  /** Node.js makes no call for an empty write. */
  #order(order: number, bytes: Buffer = Buffer.of(0)): void {
    if (this.#tracer !== null) writeSync(this.#tracer, bytes, 0, bytes.length, ORDER_OFFSET + order)
  }
}

export const world = new TracedWorld()
