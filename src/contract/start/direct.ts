import { ContractError } from '../errors.ts'
import { buildCommand, type Command, enterGroups, openFilesLimit, resourceLimits } from '../process/command.ts'
import { type Processes, ProcessGroup } from '../process/process-group.ts'
import { type Exit, type StartedProcess, startProcess } from '../process/start.ts'
import type { SandboxLaunch } from '../sandbox/launch.ts'
import { SandboxProcesses } from '../sandbox/processes.ts'
import { environmentOf, type RecordProcess, type RunningContract, type StartSpec, type StartTools } from './types.ts'

/**
 * Starts a contract on a machine that cannot run the launcher. A shell sets the limits, and bwrap makes a sandbox for
 * this execution alone. The POSIX fallback starts every contract like this. Throws a system error.
 */
export async function startDirectly(
  { libc, group, sandbox, portable }: StartTools,
  spec: StartSpec,
  fds: readonly number[],
  record: RecordProcess
): Promise<RunningContract> {
  const { env, limits } = spec
  const dir = sandbox === null ? (spec.workDir ?? spec.dir) : spec.dir
  const openFiles = openFilesLimit(limits, fds.length)
  const allLimits = resourceLimits(limits, { openFiles, tasks: sandbox?.taskLimit(limits, 'direct') })
  // macOS counts the whole address space as data, and refuses a limit below the gigabytes that every process maps.
  const kernelLimits = allLimits.filter(({ resource }) => portable === undefined || resource !== 'dataBytes')
  await portable?.prepare()
  const joinFiles = group?.joinFiles ?? []
  group?.setLimits(limits)
  const program = buildCommand(commandOf(spec), kernelLimits, sandbox === null ? joinFiles : [])
  const launch = sandbox?.prepare({ ...spec, method: 'direct', program, givenFds: fds.length }) ?? null
  let child: StartedProcess
  try {
    const command = launch === null ? program : enterGroups(launch.command, joinFiles)
    child = startProcess({ command, dir, env, stdio: [...fds, ...(launch?.fds ?? [])], libc })
  } catch (error) {
    launch?.close()
    throw error
  }
  const processes: Processes =
    portable?.follow(child.pid) ??
    (launch === null ? new ProcessGroup(child.pid, group, libc) : new SandboxProcesses(child.pid, launch, libc, group))
  const contract: RunningContract = {
    ...(portable ? { group: child.pid } : launch === null && { looseGroup: child.pid }),
    isStale: (outlastsUpdates) => launch?.layout.host.isStale(0, outlastsUpdates) === true,
    measure: (max) => processes.measure(max),
    kill: () => processes.kill(),
    clear: () => processes.clear().finally(() => launch?.close()),
    whenEnded: async () => readExit(await child.whenEnded(), launch),
    canReuseOutputs: () => false
  }
  try {
    record(child.pid)
  } catch (error) {
    contract.kill()
    await contract.whenEnded()
    await contract.clear()
    throw error
  }
  return contract
}

function commandOf(spec: StartSpec): Command {
  const [binary = '', ...args] = [...(spec.wrapper ?? []), spec.binary, ...spec.args]
  if ((spec.agreedEnv ?? spec.programEnv) === undefined) return { file: binary, args }
  const variables = Object.entries(environmentOf(spec)).map(([name, value]) => `${name}=${value}`)
  return { file: '/usr/bin/env', args: ['-i', '--', ...variables, binary, ...args] }
}

function readExit(outer: Exit, launch: SandboxLaunch | null): Exit | Error {
  if (launch === null) return outer
  const inner = launch.readExit()
  if (inner !== null) return inner
  if (outer.signal !== null) return outer
  return new ContractError(
    'start-failed',
    'the contract could not be started in its sandbox: contract.stderr.log says why, in the line that begins with "bwrap"'
  )
}
