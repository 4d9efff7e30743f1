/**
 * Gives the adapted program a deterministic clock and deterministic random bytes, which we call the agreed world.
 *
 * The node runs the adapter under a ptrace tracer (src/native/tracer), which answers the program's system calls for
 * time and randomness. Before each request and each start of a server, this file sends the tracer a "moment": a time
 * and a seed, both derived from the ledger and therefore equal on all nodes. protocols/agreed-world.md is the
 * specification.
 */
import { readdirSync, readlinkSync, writeSync } from 'node:fs'
import { running } from '../sdk/node/ledger-secrets.js'
import { deriveSeed } from './secret.js'

/** The tracer takes a write at this offset as the command BEGIN_MOMENT of src/native/tracer/calls.h. */
const BEGIN_MOMENT = 0x1f6870 * 2 ** 32
/** Only the agreed world has process ids above this. */
export const PID_BASE = 5_000_000
const TRACER_LINK = '/memfd:hp-tracer (deleted)'
/** If a request waits for the wall clock to advance, the tracer steps the clock after this much real time. */
const PATIENCE_MS = 1000
/** The same for a server's start, which takes seconds, and whose threads may poll the clock meanwhile. */
const START_PATIENCE_MS = 10_000
/**
 * A server's start is dated this long before its first request. That request thus has the same time whether or not a
 * start was needed.
 */
const START_LEAD_NS = 1000n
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

const toNs = (ms: number): bigint => BigInt(ms) * 1_000_000n

/** Without a tracer or a secret, as in a read, it does nothing. The program then sees this machine's clock and bytes. */
class TracedWorld {
  #tracer = findTracer()
  #facts: typeof running.facts
  /** How many requests the program has got in this ledger. */
  #requests = 0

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
    return { prefix: [`/proc/${process.pid}/fd/${this.#tracer}`, 'enter'], env: VARIABLES }
  }

  /** Call this just before a running server gets a request. */
  beginRequest(): void {
    this.#begin(false, true)
  }

  /** The layout is that of `struct moment` in src/native/tracer/world.h. */
  #begin(isStart: boolean, isRequest: boolean): boolean {
    const { facts } = running
    if (this.#tracer === null || facts?.secret === undefined || facts.timems === undefined) return false
    if (facts !== this.#facts) {
      this.#facts = facts
      this.#requests = 0
    }
    const number = isRequest ? this.#requests++ : this.#requests
    // A ledger's time has no microseconds, but programs use them to seed generators and to make unique names.
    const microseconds = deriveSeed(facts.secret, `time ${number}`).readUInt32BE() % 1000
    const timeNs = toNs(facts.timems + number) + (isRequest ? BigInt(1000 * microseconds) : -START_LEAD_NS)
    const numbers = BigInt64Array.of(timeNs, toNs(isRequest ? PATIENCE_MS : START_PATIENCE_MS), BigInt(isStart))
    const seed = deriveSeed(facts.secret, `${isRequest ? 'request' : 'start'} ${number}`)
    const moment = Buffer.concat([Buffer.from(numbers.buffer), seed])
    writeSync(this.#tracer, moment, 0, moment.length, BEGIN_MOMENT)
    return true
  }
}

export const world = new TracedWorld()
