/** Runs a WASI module (preview 1) in Node.js itself, with the ledger's time and with agreed random bytes. */
import { createHash } from 'node:crypto'
import { openSync, readFileSync, readSync } from 'node:fs'
import { basename } from 'node:path'
import { PID_BASE } from './world.js'

/** The compiler knows WebAssembly only together with the types of browsers. */
declare const WebAssembly: {
  instantiate(
    code: Uint8Array,
    imports: object
  ): Promise<{ instance: { exports: { memory: { buffer: ArrayBuffer } } } }>
}

const [SUCCESS, REALTIME] = [0, 0]
/** Each look at a clock advances it, so that a module that waits for time to pass still ends. */
const TICK_NS = 1000n

export async function runWasi([file = '', ...args]: string[]): Promise<number> {
  const { WASI } = await import('node:wasi')
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => name.startsWith('HP_')))
  const wasi = new WASI({ version: 'preview1', args: [basename(file), ...args], env, preopens: { '/': '.' } })
  const view = (): DataView => new DataView(instance.exports.memory.buffer)
  let [passedNs, draws] = [0n, 0]
  // Users can foresee bytes from the ledger's hash, so those serve only where nothing else would agree.
  const device = process.pid > PID_BASE || env.HP_READONLY === '1' ? openSync('/dev/urandom', 'r') : null
  const secret = Buffer.alloc(device === null ? 0 : 32)
  if (device !== null) readSync(device, secret)

  const calls = {
    ...wasi.wasiImport,
    clock_time_get(clock: number, _precision: bigint, at: number): number {
      passedNs += TICK_NS
      view().setBigUint64(at, (clock === REALTIME ? BigInt(env.HP_TIME ?? 0) * 1_000_000_000n : 0n) + passedNs, true)
      return SUCCESS
    },
    random_get(at: number, length: number): number {
      const seed = `${env.HP_LEDGER} ${env.HP_REQUEST} ${draws++}`
      new Uint8Array(view().buffer).set(
        createHash('shake256', { outputLength: length }).update(seed).update(secret).digest(),
        at
      )
      return SUCCESS
    }
  }
  const { instance } = await WebAssembly.instantiate(readFileSync(file), { wasi_snapshot_preview1: calls })
  return wasi.start(instance)
}
