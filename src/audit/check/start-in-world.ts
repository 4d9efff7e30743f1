import { execFile } from 'node:child_process'
import { closeSync, openSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { Execution } from '../../contract/index.js'
import { NO_PYTHON_CACHES } from '../../contract/run/python.js'
import type { Intercept, StartSpec } from '../../contract/start/types.js'
import { readWhole } from '../../contract/temp-files.js'
import { readNativeProgram } from '../../system/native-programs.js'
import { usesLinux } from '../../system/platform.js'
import { FIRST_WORLD, type World } from './world.js'

/** Descriptors move by a whole pair, because the launcher tells inputs from outputs by their places. */
const SHIFT = 2
const SEEDS_PER_WORLD = 1_000_000
const PROBE_TIMEOUT_MS = 30_000

type Moment = Pick<Execution, 'seq' | 'timeMs'>

/** The program that gives a contract its world's clock, random bytes and other answers of the kernel. */
export class Tracer {
  /** Files from this second on belong to the check. The kernel's clock for files lags a little. */
  readonly #sinceS = Math.floor(Date.now() / 1000) - 1

  private constructor(readonly path: string) {}

  /** Returns null if this machine cannot run the tracer, or forbids ptrace(2). */
  static async install(dir: string): Promise<Tracer | null> {
    const program = usesLinux() ? readNativeProgram('tracer') : null
    if (program === null) return null
    const tracer = new Tracer(join(dir, 'tracer'))
    writeFileSync(tracer.path, program, { mode: 0o755 })
    const args = [...tracer.settings(FIRST_WORLD, { seq: 0, timeMs: 0 }), '/bin/sh', '-c', ':']
    return await promisify(execFile)(tracer.path, args, { timeout: PROBE_TIMEOUT_MS }).then(
      () => tracer,
      () => null
    )
  }

  /** The order is that of `struct world` in src/native/tracer/calls.h. */
  settings(world: World, { seq, timeMs }: Moment): string[] {
    const { seed, sparePids, host, reversesEntries, movesAddresses, processors, fileVariant } = world
    const timesNs = [timeMs + world.clockOffsetMs, world.frozenMs].map((ms) => BigInt(ms) * 1_000_000n)
    const kernel = [seed * SEEDS_PER_WORLD + seq, sparePids, host, reversesEntries, movesAddresses, processors]
    return [...timesNs, ...kernel.map(Number), this.#sinceS, fileVariant].map(String)
  }
}

/** Starts each program of an execution in `world`. @param now returns the ledger that is being executed */
export function startInWorld(world: World, tracer: Tracer | null, now: () => Moment): Intercept {
  return async (usual, fds, start) => {
    const spec = withEnvironment(usual, world)
    if (tracer !== null) spec.wrapper = [tracer.path, ...tracer.settings(world, now())]
    const shifted = world.shiftsDescriptors ? shiftUsers(Buffer.from(readWhole(fds[0] as number)).toString()) : null
    if (shifted === null) return await start(spec, fds)
    const path = join(spec.dir, 'hist', 'stdin')
    writeFileSync(path, shifted.stdin)
    const [stdin, filler] = [openSync(path, 'r'), openSync(`${path}.filler`, 'w+')]
    try {
      return await start(spec, fds.with(0, stdin).toSpliced(shifted.first, 0, ...new Array<number>(SHIFT).fill(filler)))
    } finally {
      for (const fd of [stdin, filler]) closeSync(fd)
    }
  }
}

/**
 * Variables that the network has agreed on are the same on every node, and stay. Python's hash seed is left to the world's
 * random bytes: even with a fixed seed, the order of a set differs between versions of Python.
 */
function withEnvironment(spec: StartSpec, { locale, timeZone }: World): StartSpec {
  const varied = {
    ...NO_PYTHON_CACHES,
    ...(locale !== null && { LANG: locale }),
    ...(timeZone !== null && { TZ: timeZone })
  }
  const { PYTHONHASHSEED: _, ...env } = spec.env
  if (spec.agreedEnv === undefined) return { ...spec, env: { ...env, ...varied } }
  return { ...spec, agreedEnv: { ...varied, ...spec.agreedEnv } }
}

/** Renumbers the descriptors of the users and the events on standard input. Returns null if there are none, as for post_exec.sh. */
function shiftUsers(stdin: string): { stdin: string; first: number } | null {
  const list = JSON.parse(stdin || '{}') as Partial<Record<'user' | 'users', Record<string, unknown[]>>> & {
    events?: number
  }
  let first = Number.POSITIVE_INFINITY
  for (const entry of Object.values(list.user ?? list.users ?? {})) {
    for (const [index, fd] of entry.entries()) {
      if (typeof fd !== 'number') continue
      first = Math.min(first, fd)
      entry[index] = fd + SHIFT
    }
  }
  if (list.events !== undefined) list.events += SHIFT
  // Some `fdlist` contracts rely on the indentation.
  return Number.isFinite(first) ? { stdin: JSON.stringify(list, null, list.user ? 1 : 0), first } : null
}
