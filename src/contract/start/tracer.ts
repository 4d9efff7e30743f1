/**
 * Builds the command that runs a contract under the tracer (src/contract/native/tracer), which intercepts system calls with
 * ptrace. The tracer gives adapted programs a deterministic clock and random bytes, and lets `hp-p2p check` simulate
 * different machines.
 */

import { type BoundLibc, hasCalls } from '../../base/system/libc.ts'
import { readNativeProgram } from '../../base/system/native-programs.ts'

/** A machine that `check` simulates. src/cli/debug/check/world.ts explains most fields. */
export interface SimulatedMachine {
  clockMs: number
  frozenMs: number
  seed: number
  sparePids: number
  host: number
  reversesEntries: boolean
  movesAddresses: boolean
  processors: number
  /** Files from this second on are the contract's own. */
  filesSinceS: number
  fileVariant: number
}

export interface Tracing {
  /**
   * The newest revision of the agreed world that the contract may ask for, or 0 if it is no adapter. An adapter keeps a
   * descriptor of the tracer, through which it starts its program in that world.
   */
  worldRevision: 0 | 1 | 2 | 3 | 4
  machine?: SimulatedMachine
}

/** The adapter finds its descriptor by this name. */
const TRACER_NAME = 'hp-tracer'
const MACHINE_NUMBERS = 10

/** Returns a sealed file in memory, or null if this machine cannot have the tracer. Throws a system error. */
export function openTracer(libc: BoundLibc): number | null {
  const content = readNativeProgram('tracer')
  return content !== null && hasCalls(libc, 'createProgram') ? libc.createProgram(TRACER_NAME, content) : null
}

/**
 * The order is that of `struct settings` in src/contract/native/tracer/world.h.
 *
 * @param fd the number under which the contract gets the result of `openTracer`
 */
export function tracerCommand({ worldRevision, machine }: Tracing, fd: number): string[] {
  const own = [fd, worldRevision, Number(machine !== undefined)]
  return [`/proc/self/fd/${fd}`, ...[...own, ...numbersOf(machine)].map(String)]
}

function numbersOf(machine: SimulatedMachine | undefined): (number | bigint)[] {
  if (machine === undefined) return new Array<number>(MACHINE_NUMBERS).fill(0)
  const { seed, sparePids, host, reversesEntries, movesAddresses, processors, filesSinceS, fileVariant } = machine
  return [
    ...[machine.clockMs, machine.frozenMs].map((ms) => BigInt(ms) * 1_000_000n),
    ...[seed, sparePids, host, reversesEntries, movesAddresses, processors, filesSinceS, fileVariant].map(Number)
  ]
}
