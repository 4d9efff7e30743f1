import { tryPort } from '../../src/config/index.ts'
import { PORT_SHARES } from './port-shares.ts'

export const HOST = '127.0.0.1'

/** Ports lie below the ephemeral range, so that a restarted node finds its own still free. */
const FIRST = 11_000
const SHARE_PORTS = 550
/** Scripts have a range of their own, because they may run beside tests. */
const SCRIPTS = { first: 24_000, size: 8000 }

/** Each vitest worker has its own share, because the port of a stopped node looks free to every other worker. */
const worker = process.env.VITEST_POOL_ID
/** Runs of vitest beside each other number their workers alike, so each names the share at which it begins. */
const firstShare = Number(process.env.HP_FIRST_PORT_SHARE ?? 0)
const start = worker === undefined ? SCRIPTS.first : FIRST + ((firstShare + Number(worker)) % PORT_SHARES) * SHARE_PORTS
const size = worker === undefined ? SCRIPTS.size : SHARE_PORTS
let cursor = Math.floor(Math.random() * size)

/** A port on the loopback that nobody listens on. It is given again only after all others of this process. */
export function findFreePort(): Promise<number> {
  return findFreeRow(1)
}

/** Returns the first of `length` consecutive free ports, for `devnet --base-port`. */
export async function findFreeRow(length: number): Promise<number> {
  for (let tries = 0; tries < size; tries++) {
    if (cursor + length > size) cursor = 0
    const first = start + cursor
    cursor += length
    const errors = await Promise.all(Array.from({ length }, (_, index) => tryPort(HOST, first + index)))
    if (errors.every((code) => code === null)) return first
  }
  throw new Error(`no ${length} free ports in a row from ${start} to ${start + size}`)
}
