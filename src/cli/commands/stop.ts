/** `hp-p2p stop` finds the process that holds a node's directory, sends it SIGTERM, and waits until it is gone. */
import { resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Command } from 'commander'
import { findNodeProcess } from '../../base/system/directory-lock.ts'
import { closedError, hasLedgers } from '../../base/system/directory-owner.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { adminRequest, type NodeStatus } from '../../operator/admin-api/index.ts'
import { WITHOUT_INTEGRATIONS } from '../../operator/admin-api/key-words.ts'
import { SECOND_RELAY } from '../../operator/admin-api/resilience-words.ts'
import { CliError } from '../errors.ts'
import { orOffline } from '../operator/node-api.ts'
import { requireContractDir, seconds } from '../options.ts'
import { isServiceDir, listServiceDirs } from '../service/places.ts'
import { printable, printLine, printNote } from '../terminal/output.ts'

const POLL_MS = 50
const KILL_WAIT_S = 30
const STATUS_WAIT_S = 5

/** Sends the signal, and returns true once the node has released its directory. */
async function signalAndWait(dir: string, pid: number, signal: NodeJS.Signals, timeoutS: number): Promise<boolean> {
  try {
    process.kill(pid, signal)
  } catch (error) {
    if (errorCodeOf(error) !== 'ESRCH') throw await closedError(dir)
  }
  const endMs = performance.now() + timeoutS * 1000
  while ((await findNodeProcess(dir)) === pid) {
    if (performance.now() > endMs) return false
    await delay(POLL_MS)
  }
  return true
}

/** A hung node must be stoppable too, so the query has a short timeout and may fail. */
export function askBeforeStop(dir: string, timeoutS = STATUS_WAIT_S): Promise<NodeStatus | null> {
  const timeoutMs = Math.ceil(1000 * Math.min(timeoutS, STATUS_WAIT_S)) || 1
  return adminRequest(dir, '/v1/status', { timeoutMs }).catch(() => null)
}

const listKeyLosses = (status: NodeStatus | null) =>
  status?.conditions.filter(({ code, cause }) => code === 'key-missing' && !cause.endsWith(WITHOUT_INTEGRATIONS)) ?? []

/** It also refuses what `status` only warns of, because a deleted key file looks like one on an unmounted volume. */
export function refuseLossOfKey(status: NodeStatus | null): void {
  const [loss] = listKeyLosses(status)
  if (loss === undefined) return
  throw new CliError(
    `${printable(loss.cause)}, and the running node may have the only copy of its keys: first follow "A lost key" in docs/recovery.md. If you have a copy, use \`hp-p2p stop --force\``
  )
}

function warnOfMissingKeys(status: NodeStatus | null): void {
  for (const { cause } of listKeyLosses(status)) {
    printNote(
      `warning: ${printable(cause)}. After the stop, you need the original file or a backup to use its keys again: see "A lost key" in docs/recovery.md`
    )
  }
}

/** Warns if no ledger closes without this node. */
export function warnOfStandstill(status: NodeStatus | null): void {
  const role = status === null ? null : findNeededRole(status)
  if (role === 'voter') printNote('note: the quorum needs this validator: no ledger closes until enough are back')
  if (role === 'relay')
    printNote(
      `note: this node is the only relay between validators: no ledger closes until it runs again. To avoid that, ${SECOND_RELAY}`
    )
  if (role === 'unknown') printNote('note: it is not known whether ledgers close without this node')
}

function findNeededRole({ resilience, publicKey, quorum }: NodeStatus): 'voter' | 'relay' | 'unknown' | null {
  if (quorum.validators === 1 || resilience === undefined) return null
  const need = resilience.needs.find((each) => each.publicKey === publicKey)
  return need?.as ?? (resilience.mayNeed.includes(publicKey) ? 'unknown' : null)
}

async function runStop(dir: string, { timeout, force }: { timeout: number; force?: boolean }): Promise<void> {
  await requireContractDir(dir)
  const where = resolve(dir)
  if (isServiceDir(where) && listServiceDirs().includes(where))
    printNote('note: this service starts again at boot, unless you run `sudo hp-p2p service remove`')
  const pid = await findNodeProcess(dir)
  if (pid === null) {
    // `hasLedgers` throws for another user's directory, whose node may well be running.
    const ask = () => adminRequest(dir, '/v1/id').then(() => true)
    const answers = (await hasLedgers(dir)) && (await orOffline(ask, async () => false))
    if (answers) throw new CliError(`the node on ${where} runs in another container, or as another user: stop it there`)
    return printLine(`No node runs on ${where}.`)
  }
  const status = await askBeforeStop(dir, timeout)
  if (!force) refuseLossOfKey(status)
  warnOfMissingKeys(status)
  warnOfStandstill(status)
  if (await signalAndWait(dir, pid, 'SIGTERM', timeout)) return printLine(`The node on ${where} has stopped.`)
  if (force && (await signalAndWait(dir, pid, 'SIGKILL', KILL_WAIT_S)))
    return printLine(`The node on ${where} was killed.`)
  const remedy = force ? 'it may be waiting for its disk' : '--force kills it'
  throw new CliError(`the node on ${where} (process ${pid}) has not stopped after ${timeout} s: ${remedy}`)
}

export function addStopCommand(program: Command): void {
  program
    .command('stop <dir>')
    .description('Stop a running node cleanly, and wait until it has stopped.')
    .option('--timeout <seconds>', 'how long to wait', seconds, 60)
    .option('--force', 'kill the node if it has not stopped by then; stop it even if a key would be lost')
    .addHelpText('after', '\nIt also succeeds if the node is not running.\n\nExample:\n  hp-p2p stop ./node1')
    .action(runStop)
}
