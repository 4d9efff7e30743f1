/**
 * Decides whether an adapted program runs in the "agreed world": under a ptrace-based tracer that gives it the same
 * clock and random bytes on every node, so that an unmodified program behaves deterministically
 * (protocols/agreed-world.md). That needs a sandbox, a working tracer and the ledger's secret. If one is missing, the
 * program runs without, and the operator is told why.
 */

import { WIRE, wireOf, YOUNG_LEDGERS } from '../../base/model/wire.ts'
import type { StartSpec } from '../start/types.ts'
import type { Execution, RunnerOptions } from '../types.ts'
import type { RunTools } from './tools.ts'
import type { RunContext } from './types.ts'

const AGREED_DIR = '/hp-contract'

interface Program {
  settings?: string[] | undefined
}

export interface WorldLack {
  found: string
  remedy: string
}

const LACKS = {
  sandbox: ['there is no sandbox', 'run the node on Linux with bubblewrap, and with `sandbox` set to on'],
  tracer: [
    'the tracer does not work here',
    'allow ptrace to the node (kernel.yama.ptrace_scope at most 1, and no filter of a container or unit that forbids it), on Linux 5.3 or later for x86-64 or ARM64'
  ],
  secret: ['the network is below wire version 7', 'upgrade all validators']
} as const

export function adapterOf({ settings = [] }: Program): string | null {
  return settings.find((setting) => setting.startsWith('adapter='))?.slice('adapter='.length) ?? null
}

/** A server seeds its runtime's generators when it starts. They agree only if all nodes start it for the same request. */
export const needsCoordinatedRestart = ({ secret, program }: Execution, original: Program): boolean =>
  secret !== undefined && adapterOf(program ?? original) === 'http'

/**
 * Shows an adapter the node directory at the same path on all nodes, also in reads, because programs store absolute paths.
 * The real path leads there too, for a program that has stored it under an earlier release.
 */
export function withAgreedPath(spec: StartSpec, { execution, options, tools }: RunContext): StartSpec {
  const isInForce = execution.config !== undefined && wireOf(execution.config) >= WIRE.secrets
  if (!isInForce || !tools.sandbox.fact.active || adapterOf(execution.program ?? options) === null) return spec
  const mounts = spec.view?.mounts.map(({ from, at }) => ({ from, at: AGREED_DIR + at.slice(spec.dir.length) })) ?? []
  const view = { isReadOnly: false, ...spec.view, dirAt: AGREED_DIR, mounts, links: [], keepsOldPath: true }
  return { ...spec, view, workDir: AGREED_DIR, env: { ...spec.env, HOME: AGREED_DIR, PWD: AGREED_DIR } }
}

/** True if the http adapter may call its server from a remote address. That holds for reads too. */
export function getsRemoteAddresses({ config, program }: Execution, original: Program): boolean {
  return config !== undefined && wireOf(config) >= WIRE.remoteAddresses && adapterOf(program ?? original) === 'http'
}

/**
 * The revision is part of the program's start. So the ledger in which the wire version rises restarts the adapter on all
 * nodes, and they pass to the new rules together.
 */
function revisionOf({ config }: Execution): 1 | 2 | 3 | 4 {
  const wire = config === undefined ? WIRE.oldest : wireOf(config)
  if (wire >= WIRE.fileTimes) return 4
  return wire >= WIRE.steadyClocks ? 3 : wire >= WIRE.logicalClock ? 2 : 1
}

/** The public fields describe the last execution. */
export class AgreedWorld {
  lack: WorldLack | null = null
  needsCoordinatedRestart = false
  readonly #options: RunnerOptions
  readonly #tools: RunTools
  #canTrace: boolean | null = null

  constructor(options: RunnerOptions, tools: RunTools) {
    this.#options = options
    this.#tools = tools
  }

  /**
   * Returns what the execution's start must add. Reads need not agree, and run at full speed on this machine's clock and bytes.
   *
   * @param makeRoom stops a resident program, because the first call probes the tracer with a process of its own
   */
  async prepare(execution: Execution, makeRoom: () => Promise<void>): Promise<Pick<StartSpec, 'tracing'>> {
    const program = execution.program ?? this.#options
    const isWanted = adapterOf(program) !== null && this.#options.readOnly === undefined
    const cause = isWanted ? await this.#findCause(execution, makeRoom) : null
    const traced = isWanted && cause === null ? { tracing: { worldRevision: revisionOf(execution) } } : {}
    this.needsCoordinatedRestart = needsCoordinatedRestart(execution, this.#options)
    // A network whose hp.cfg names no `wireversion` leaves the oldest in its first ledgers, with no step by its operators.
    if (cause === 'secret' && execution.seq <= YOUNG_LEDGERS) return traced
    const lack = cause && {
      found: `the adapted program gets no agreed clock and random bytes, because ${LACKS[cause][0]}`,
      remedy: LACKS[cause][1]
    }
    if (lack !== null && lack.found !== this.lack?.found)
      this.#options.log[cause === 'secret' ? 'info' : 'warn']({ lacksWorld: true }, `${lack.found}: ${lack.remedy}`)
    this.lack = lack
    return traced
  }

  async #findCause({ secret }: Execution, makeRoom: () => Promise<void>): Promise<keyof typeof LACKS | null> {
    if (!this.#tools.sandbox.fact.active) return 'sandbox'
    if (secret === undefined) return 'secret'
    if (this.#canTrace === null) await makeRoom()
    this.#canTrace ??= await this.#tools.starter.canTrace()
    return this.#canTrace ? null : 'tracer'
  }
}
