/**
 * `hp-p2p check` finds nondeterminism by running a contract in several simulated environments, each called a `World`.
 * This file applies one: it intercepts the start of the contract's process, and changes the environment variables, the
 * descriptor numbers, and the machine that the ptrace tracer simulates.
 */
import { closeSync, openSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Execution } from '../../../contract/index.ts'
import { NO_PYTHON_CACHES } from '../../../contract/run/python.ts'
import type { SimulatedMachine } from '../../../contract/start/tracer.ts'
import type { Intercept, StartSpec } from '../../../contract/start/types.ts'
import { readWhole } from '../../../contract/temp-files.ts'
import type { World } from './world.ts'

/** The shift must be even, because the launcher recognizes output descriptors by their even numbers. */
const SHIFT = 2
const SEEDS_PER_WORLD = 1_000_000

type Moment = Pick<Execution, 'seq' | 'timeMs'> & Pick<SimulatedMachine, 'filesSinceS'>

function machineOf(world: World, { seq, timeMs, filesSinceS }: Moment): SimulatedMachine {
  return { ...world, seed: world.seed * SEEDS_PER_WORLD + seq, clockMs: timeMs + world.clockOffsetMs, filesSinceS }
}

/**
 * Starts each program of an execution in `world`. If the contract is an adapter, the program that it wraps still gets
 * the deterministic clock and random bytes that it gets on a node (protocols/agreed-world.md).
 *
 * @param now returns the ledger that is being executed, or null if there is no tracer
 */
export function startInWorld(world: World, now: () => Moment | null): Intercept {
  return async (usual, fds, start) => {
    const spec = withEnvironment(usual, world)
    const moment = now()
    if (moment !== null) spec.tracing = { worldRevision: 0, ...usual.tracing, machine: machineOf(world, moment) }
    const shifted = world.shiftsDescriptors ? shiftUsers(Buffer.from(readWhole(fds[0] as number)).toString()) : null
    if (shifted === null) return await start(spec, fds)
    const path = join(spec.dir, 'hist', 'stdin')
    writeFileSync(path, shifted.stdin)
    const stdin = openSync(path, 'r')
    const filler = openSync(`${path}.filler`, 'w+')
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
