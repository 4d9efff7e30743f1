/**
 * `hp-p2p run` runs a node in the foreground. It handles what belongs to the process rather than to the node: signals,
 * unhandled errors, logging, the exit code, and restarting the node in the same process when it asks for that.
 */

import { writeFile } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import { type Command, Option } from 'commander'
import type { Logger } from 'pino'
import { acquireNodeLock } from '../../base/system/directory-lock.ts'
import { keepReturningFreeMemory } from '../../base/system/free-memory.ts'
import { makeDurable } from '../../base/util/durable-file.ts'
import { exists } from '../../base/util/files.ts'
import { StrayErrors } from '../../base/util/stray-errors.ts'
import {
  checkPorts,
  closeToOthers,
  contractPaths,
  ensureContractDirs,
  LOG_LEVELS,
  loadConfig,
  type NodeConfig,
  noteVariables,
  ownVariables,
  refuseDroppedVariables,
  refuseLostHistory,
  variableOf
} from '../../config/index.ts'
import type { RunningNode } from '../../node/index.ts'
import { CliError } from '../errors.ts'
import { forgetFailure, recordFailure } from '../operator/last-failure.ts'
import { loadNode } from '../operator/node-api.ts'
import { listenAddress } from '../options.ts'
import { NODE_IGNORES, NODE_STOP_SIGNALS, onStopSignal, URGENT_SIGNALS } from '../signals.ts'
import { exitAfterOutput, exitNow } from '../start/exit.ts'
import { watchParent } from '../start/parent.ts'
import { createNodeLogger, LOG_FORMATS, type NodeLogOptions } from '../terminal/log.ts'

/** Resolves with the name of the first signal, or 'parent' when the process that started us is gone. */
function waitForStop(log: Logger, parentGone: Promise<void>): Promise<string> {
  return new Promise((resolve) => {
    let isStopping = false
    let isUrged = false
    const stop = (why: string, remark = '') => {
      if (!isStopping) log.info(`stopping (${why})${remark}`)
      isStopping = true
      resolve(why)
    }
    onStopSignal((name) => {
      if (!URGENT_SIGNALS.includes(name)) return stop(name, name === 'SIGHUP' ? ': the terminal was closed' : '')
      if (isUrged) {
        log.warn('stopped at once')
        return exitAfterOutput(1)
      }
      isUrged = true
      stop(name, '; a second signal stops the node at once')
    }, NODE_STOP_SIGNALS)
    // Writing this line also makes the node reopen a log file that log rotation has renamed.
    for (const name of NODE_IGNORES) process.on(name, () => log.info(`continuing after ${name}`))
    void parentGone.then(() => stop('parent'))
    // Any other launcher may stop a node that is up by closing its channel.
    process.on('disconnect', () => stop('parent'))
  })
}

function catchStrayErrors(log: Logger): StrayErrors {
  const strayErrors = new StrayErrors(log, process.env.HP_P2P_STRICT === '1')
  process.on('uncaughtException', strayErrors.report)
  process.on('unhandledRejection', strayErrors.report)
  return strayErrors
}

/** A core dump would hold the node's key. Unlike a limit on its size, this also holds for one that goes to a program. */
const keepMemoryOutOfDumps = (): Promise<void> => writeFile('/proc/self/coredump_filter', '0').catch(() => {})

async function prepare(dir: string, admin: NodeConfig['admin']): Promise<NodeConfig> {
  const config = await loadConfig(dir, { variables: ownVariables() })
  await refuseLostHistory(dir)
  // The lock comes next: the directory may belong to another user, or its running node may hold the ports.
  await (await acquireNodeLock(dir)).release()
  await refuseDroppedVariables(dir)
  await ensureContractDirs(dir)
  config.warnings.push(...(await closeToOthers(dir)))
  const { bin, cfg, ledgers } = contractPaths(dir)
  // Before the first start, operators copy a program into bin/ or edit hp.cfg with tools that sync nothing.
  if (!(await exists(ledgers))) await makeDurable(bin, cfg)
  // These errors name hp.cfg, so an address from the command line is left to the console's own error.
  await checkPorts(admin === undefined ? config : { ...config, admin: undefined })
  await noteVariables(dir)
  return admin === undefined ? config : { ...config, admin }
}

/** A part that hangs after a fault must not keep the supervisor from restarting the process. */
const FAILED_STOP_MAX_MS = 60_000

/** @returns why the node could not go on; null when it was asked to stop */
export async function waitForEnd(
  node: Pick<RunningNode, 'stop' | 'stopped'>,
  signal: Promise<string>,
  fault: Promise<Error>
): Promise<Error | null> {
  const failure = await Promise.race([
    signal.then(() => null),
    fault,
    node.stopped.then((error) => error ?? new Error('the node stopped by itself'))
  ])
  const limit = failure === null ? undefined : setTimeout(() => exitNow(1), FAILED_STOP_MAX_MS)
  await node.stop(failure)
  clearTimeout(limit)
  return failure
}

export interface RunOptions extends NodeLogOptions {
  /** Replaces `adminip` and `adminport` of hp.cfg. */
  adminport?: NodeConfig['admin']
  /** Called once the node is up, and again whenever it has restarted by itself. */
  onStarted?: (node: RunningNode) => void
}

/** A stopping process waits at most this long for a stalled log reader, such as `less`, or for name lookups. */
const EXIT_MAX_MS = 2000

/** Runs a node until a signal stops it, and exits soon after. Rejects if the node cannot start or continue. */
export async function runNode(dir: string, options: RunOptions): Promise<void> {
  // Unread output would keep the process alive. The exit code is set by the time this timer fires.
  const exitSoon = (): void => void setTimeout(() => exitNow(), EXIT_MAX_MS).unref()
  try {
    await runUntilStopped(dir, options)
    exitSoon()
  } catch (error) {
    // The disk may be what has failed, so the exit waits only briefly for it.
    await Promise.race([recordFailure(dir, error), delay(EXIT_MAX_MS, undefined, { ref: false })])
    // A person who resumes a paused terminal must see why the node has ended. A supervisor must restart it at once.
    if (process.stderr.isTTY) {
      onStopSignal(exitSoon, NODE_STOP_SIGNALS)
      // The error is queued by then. Once it is shown, a stalled stdout is no reason to stay.
      setTimeout(() => process.stderr.write('', () => exitNow()), EXIT_MAX_MS).unref()
    } else exitSoon()
    throw error
  }
}

const RUNS_AS_ROOT =
  'The node and its contract run as root: give the directory to another user, or use `hp-p2p service install`'

async function runUntilStopped(dir: string, options: RunOptions): Promise<void> {
  const parentGone = watchParent()
  await keepMemoryOutOfDumps()
  const config = await prepare(dir, options.adminport)
  const log = createNodeLogger(config, options)
  const signal = waitForStop(log, parentGone)
  const strayErrors = catchStrayErrors(log)
  const fault = strayErrors.fatal
  for (const warning of config.warnings) log.warn(warning)
  if (config.overridden) log.info(`settings from the environment: ${config.overridden.map(variableOf).join(', ')}`)
  if (process.getuid?.() === 0) log[config.contract.sandbox.mode === 'off' ? 'warn' : 'info'](RUNS_AS_ROOT)
  await forgetFailure(dir)
  keepReturningFreeMemory()
  const { startProcessNode } = await loadNode()
  for (;;) {
    const starting = startProcessNode(config, log, strayErrors)
    const node = await Promise.race([starting, fault.then((error) => Promise.reject(new CliError(error.message)))])
    options.onStarted?.(node)
    const failure = await waitForEnd(node, signal, fault)
    if (failure === null) break
    if (!('restart' in failure) || failure.restart !== true) throw new CliError(failure.message)
  }
  log.info('stopped')
}

export function addRunCommand(program: Command): void {
  program
    .command('run <dir>')
    .description('Run the node of a node directory in the foreground; SIGINT or SIGTERM stops it.')
    .addOption(new Option('--loglevel <level>', 'the log level, instead of the one in hp.cfg').choices(LOG_LEVELS))
    .addOption(
      new Option('--logformat <format>', 'auto is text in a terminal or the journal, else JSON')
        .choices(LOG_FORMATS)
        .env('HP_P2P_LOGFORMAT')
    )
    .option('--no-logfile', 'do not also write log/node.log, which `logs` and the console read')
    .option(
      '--adminport <[ip:]port>',
      'serve metrics and the console on this port; without an ip, only on the loopback',
      listenAddress
    )
    .addHelpText('after', '\nExample:\n  hp-p2p run ./node1')
    .action(runNode)
}
