/**
 * Runs one execution under the `fdlist` interface, the default one: a new process for each ledger or read, which gets
 * its inputs and writes its outputs through file descriptors (protocols/contract.md).
 */

import { dirname, join, relative, resolve } from 'node:path'
import { isWithin } from '../../base/util/is-within.ts'
import { checkShim, resolveBinary } from '../binary.ts'
import { startError } from '../errors.ts'
import { describeExit, type Exit } from '../process/start.ts'
import { adapterOf, withAgreedPath } from '../run/agreed-world.ts'
import { linkOwnFiles } from '../run/own-files.ts'
import { hasRoom, makeRoom, planStateCopy, readsOnCopy, SPOOL } from '../run/read-room.ts'
import type { RunContext, RunResult } from '../run/types.ts'
import { checkShebang } from '../shebang.ts'
import type { StartSpec } from '../start/types.ts'
import { FdListChannels } from './channels.ts'

/** Prepares the descriptors, runs the contract and collects its outputs. Throws ContractError. */
export async function runFdList(context: RunContext): Promise<RunResult> {
  const { supervisor } = context
  const channels = new FdListChannels(context)
  try {
    const spec = prepare(context, channels)
    const exit = await supervisor.run(spec, channels)
    const reason = supervisor.failure ?? checkExit(exit, spec.binary)
    return { ...exit, ...(reason === null ? channels.collect() : { reason, outputs: [] }) }
  } finally {
    channels.close()
  }
}

function prepare(context: RunContext, channels: FdListChannels): StartSpec {
  try {
    const spec = specOf(context)
    channels.fill()
    return spec
  } catch (error) {
    throw startError(error)
  }
}

/** Describes how to start the program for this execution. The resident interface uses it too. */
export function specOf(context: RunContext): StartSpec {
  return withAgreedPath(usualSpecOf(context), context)
}

/** Finds the program, and gives a read its view of the state. */
function usualSpecOf({ spec, options, execution, tools }: RunContext): StartSpec {
  const { readOnly } = options
  const { dir, env } = spec
  const find = (path: string) => resolveBinary(dir, path, env.PATH ?? '')
  if (readOnly === undefined) return { ...spec, binary: find(spec.binary) }
  const { stateDir } = readOnly
  const usualState = join(dir, 'state')
  const usualBinary = resolve(dir, spec.binary)
  const isInState = isWithin(usualBinary, usualState)
  const binary = find(isInState ? join(stateDir, relative(usualState, usualBinary)) : spec.binary)
  if (tools.sandbox.fact.active) {
    const room = hasRoom(execution, options) ? makeRoom(options) : undefined
    const isServer = room !== undefined && adapterOf(execution.program ?? options) === 'http'
    const stateCopy = room !== undefined && (isServer || readsOnCopy(dir)) ? planStateCopy(spec, options) : undefined
    const shown = stateCopy === undefined ? { mounts: [{ from: stateDir, at: usualState }] } : { mounts: [], stateCopy }
    const spool = isServer ? makeRoom(options, SPOOL) : undefined
    const view = { dirAt: dir, isReadOnly: true, room, spool, ...shown, links: [] }
    return { ...spec, binary: isInState ? usualBinary : binary, view }
  }
  const workDir = dirname(stateDir)
  linkOwnFiles(dir, workDir)
  return { ...spec, binary, workDir, env: { ...env, HOME: workDir, PWD: workDir } }
}

/** Returns why an exit counts as a failed execution, or null for exit code 0. */
export function checkExit(exit: Exit, binary: string): string | null {
  if (exit.exitCode === 0) return null
  // With `#!/usr/bin/env`, a broken shebang shows as an exit code and not as a failed start.
  const fault = exit.signal === null ? (checkShebang(binary) ?? checkShim(binary, exit.exitCode)) : null
  return `${describeExit(exit)}${fault === null ? '' : `: ${fault}`}`
}
