/**
 * Encodes the binary messages between the node and the launcher: the setup, which the launcher reads once, an order for
 * each execution, and the launcher's reports. src/contract/native/launcher/protocol.h explains the fields.
 */

import type { ResourceLimit } from '../process/command.ts'
import type { InterpreterStart } from '../start/interpreter.ts'

export const PROGRAM_FD = 6
export const REPORT_BYTES = 8

const MODES = ['unconfined', 'standing', 'single-use'] as const
const REPORTS = ['waiting', 'started', 'failed', 'ended', 'ended-with-strays'] as const
/** The numbers of setrlimit(2). */
const RESOURCES = { cpuSeconds: 0, fileBytes: 1, dataBytes: 2, coreBytes: 4, tasks: 6, openFiles: 7 }
const FILTER_STEP_BYTES = 8

export type LauncherMode = (typeof MODES)[number]

export interface Report {
  kind: (typeof REPORTS)[number] | undefined
  value: number
}

export interface Setup {
  mode: LauncherMode
  hasOwnNetwork: boolean
  limits: ResourceLimit[]
  filters: [inherited: Uint8Array, rest: Uint8Array, tracing: Uint8Array]
  interpreter: InterpreterStart | null
  dir: string
  tmpBytes: number
  env: Record<string, string>
}

export interface Order {
  fdCount: number
  openFilesLimit: number
  isAhead: boolean
  restMs: number
}

export function encodeSetup(setup: Setup): Uint8Array[] {
  const { mode, hasOwnNetwork, limits, filters, dir, tmpBytes, env } = setup
  const { script = '', command = [], contractPaths = [] } = setup.interpreter ?? {}
  const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`)
  const numbers = [
    ...[
      MODES.indexOf(mode),
      Number(hasOwnNetwork),
      limits.length,
      variables.length,
      command.length,
      contractPaths.length
    ],
    ...filters.map((filter) => filter.length / FILTER_STEP_BYTES),
    ...limits.flatMap(({ resource, soft, hard }) => [RESOURCES[resource], soft, hard])
  ]
  const strings = [dir, `mode=0755,size=${tmpBytes}`, script, ...variables, ...command, ...contractPaths]
  return [
    new Uint8Array(BigUint64Array.from(numbers, BigInt).buffer),
    ...filters,
    Buffer.from(`${strings.join('\0')}\0`)
  ]
}

export function encodeOrder({ fdCount, openFilesLimit, isAhead, restMs }: Order): Uint8Array {
  return new Uint8Array(Uint32Array.of(fdCount, openFilesLimit, Number(isAhead), restMs).buffer)
}

export function decodeReport(bytes: Buffer, offset: number): Report {
  return { kind: REPORTS[bytes.readInt32LE(offset)], value: bytes.readInt32LE(offset + 4) }
}
