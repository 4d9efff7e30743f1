/** Runs a WASI module (preview 1) in Node.js itself, with the ledger's time and with agreed random bytes. */
import { createHash, randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { running } from '../sdk/node/ledger-secrets.ts'
import { deriveSeed } from './secret.ts'

/** The compiler knows WebAssembly only together with the types of browsers. */
declare const WebAssembly: {
  instantiate(
    code: Uint8Array,
    imports: object
  ): Promise<{ instance: { exports: { memory: { buffer: ArrayBuffer } } } }>
}

const SUCCESS = 0
const REALTIME = 0
/** Each reading of a clock advances it by this much, so that a module that waits for time to pass still finishes. */
const TICK_NS = 1000n

/** The key `env` of contract.json, as the node passes it. */
export const PROGRAM_VARIABLES: Record<string, string> = JSON.parse(process.env.HP_ENV ?? '{}')

/** The variables of the process that runs a module. Of those, the module itself sees only the ones that begin with HP_. */
export function wasiVariables(): Record<string, string> {
  const secret = running.facts?.secret
  return { WASI_SEED: secret === undefined ? '' : deriveSeed(secret, 'wasi').toString('hex') }
}

export async function runWasi([file = '', ...args]: string[]): Promise<number> {
  const { WASI } = await import('node:wasi')
  const ours = Object.entries(process.env).filter(([name]) => /^HP_(?!ENV$)/.test(name))
  const env = { ...PROGRAM_VARIABLES, ...Object.fromEntries(ours) }
  const wasi = new WASI({ version: 'preview1', args: [basename(file), ...args], env, preopens: { '/': '.' } })
  const view = (): DataView => new DataView(instance.exports.memory.buffer)
  let passedNs = 0n
  let draws = 0
  // This is empty below wire version 7. Users can then foresee the bytes, but nothing else would agree.
  const secret = env.HP_READONLY === '1' ? randomBytes(32) : Buffer.from(process.env.WASI_SEED ?? '', 'hex')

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
