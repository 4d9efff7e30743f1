/**
 * Runs one execution under the `fdlist` interface, the default one: a new process for each ledger or read, which gets
 * its inputs and writes its outputs through file descriptors (protocols/contract.md).
 */

import { dirname, join, relative, resolve } from 'node:path'
import { assertRequiredCalls } from '../../base/system/libc.js'
import { isWithin } from '../../base/util/is-within.js'
import { checkShim, resolveBinary } from '../binary.js'
import { startError } from '../errors.js'
import { MessageChannel } from '../party-line/message-channel.js'
import { describeExit, type Exit } from '../process/start.js'
import { adapterOf, withAgreedPath } from '../run/agreed-world.js'
import { linkOwnFiles } from '../run/own-files.js'
import { hasRoom, makeRoom, planStateCopy, readsOnCopy, SPOOL } from '../run/read-room.js'
import type { RunContext, RunResult } from '../run/types.js'
import { checkShebang } from '../shebang.js'
import type { StartSpec } from '../start/types.js'
import { FdListChannels } from './channels.js'
import { ReadingEnd } from './reading-end.js'

interface Prepared {
  spec: StartSpec
  channels: FdListChannels
  /** A read has no party line. */
  reading: ReadingEnd | undefined
  writing: MessageChannel | undefined
}

/** Prepares the descriptors, runs the contract and collects its outputs. Throws ContractError. */
export async function runFdList(context: RunContext): Promise<RunResult> {
  const { supervisor, partyLine } = context
  const { spec, channels, reading, writing } = prepare(context)
  let canReuseOutputs = false
  try {
    const exit = await supervisor.run(spec, {
      fds: channels.common.concat(channels.users),
      onStarted: () => {
        channels.closeGiven()
        reading?.closeChildEnd()
        if (reading !== undefined) partyLine.start(() => reading.open())
        writing?.start(partyLine, context.hasUsedPartyLine)
        context.onStarted()
      },
      check: () => channels.checkOutputs() ?? context.clock?.poll() ?? null,
      onEnded: (areFree) => {
        canReuseOutputs = areFree
        partyLine.stopDelivery()
        writing?.drain()
      }
    })
    const reason = supervisor.failure ?? checkExit(exit, spec.binary)
    return { ...exit, ...(reason === null ? channels.collect() : { reason, outputs: [] }) }
  } finally {
    channels.close(canReuseOutputs)
    reading?.close()
    writing?.close()
  }
}

function prepare(context: RunContext): Prepared {
  const { options, tools, execution } = context
  const { libc, files, outputs } = tools
  let writing: MessageChannel | undefined
  let reading: ReadingEnd | undefined
  let channels: FdListChannels | undefined
  try {
    const spec = specOf(context)
    assertRequiredCalls(libc)
    if (options.readOnly === undefined) {
      writing = new MessageChannel(libc.openChannel('one-way'), spec.limits.nplMessageBytes)
      reading = new ReadingEnd(libc)
    }
    channels = new FdListChannels({
      limits: spec.limits,
      files,
      outputs,
      stdout: tools.stdout.open(),
      stderr: tools.stderr.open(),
      nplRead: reading?.childEnd,
      nplWrite: writing?.childEnd,
      clock: context.clock
    })
    channels.fill(execution, options.publicKey, options.readOnly !== undefined)
    return { spec, channels, reading, writing }
  } catch (error) {
    channels?.close(false)
    reading?.close()
    writing?.close()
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
