/**
 * `hp-p2p doctor` for a node that does not answer, usually to find out why it does not start. The command itself takes
 * the directory's lock, and checks hp.cfg, the ports, the stored ledgers, the journal, the sandbox and the machine. A
 * failed check is reported, and the others still run. running.ts is the counterpart for a running node.
 */

import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { networkIdOf } from '../../base/codec/index.ts'
import type { ConsensusConfig } from '../../base/model/index.ts'
import { DirectoryError } from '../../base/system/directory-error.ts'
import { acquireNodeLock, refuseNewerFormat } from '../../base/system/directory-lock.ts'
import { checkHistory } from '../../base/system/directory-owner.ts'
import { exists, isReachable, removeAll } from '../../base/util/files.ts'
import { isDiskFull, messageOf } from '../../base/util/thrown.ts'
import { readTlsFile } from '../../base/util/tls-files.ts'
import { makeUniqueDir } from '../../base/util/unique-dir.ts'
import { ConfigError, checkPorts, contractPaths, loadConfig, type NodeConfig } from '../../config/index.ts'
import { withLedgerStore } from '../../engine/replication/stopped.ts'
import { createRunner } from '../../engine/run/runner.ts'
import { type LedgerStore, LedgerStoreError } from '../../storage/ledger/index.ts'
import { describeLacks, findLacks } from '../../storage/state/index.ts'
import type { DoctorCheck, DoctorReport } from '../admin-api/index.ts'
import type { Code } from './catalogue.ts'
import { adviseOnFiles, check, raise } from './check.ts'
import {
  examineFileSystem,
  examineJournal,
  examineLinks,
  examineSecret,
  examineSetAside,
  examineStateOwner,
  examineWarnings
} from './files.ts'
import { examineGaps, examineStoredOutputs } from './history.ts'
import { examineLedgers } from './ledgers.ts'
import { examineMissingStore } from './lost-files.ts'
import { examineDiskSpeed, examineMachine } from './machine.ts'
import { examineCertificate } from './risks.ts'
import { examineSurroundings } from './sandbox.ts'
import { examineStoredChanges, examineStoredSizes } from './stored-limits.ts'

const log = pino({ level: 'silent' })

const NOT_CHECKED = [
  check('state', 'note', 'not checked: a node checks its files when it starts'),
  check('contract', 'note', 'not checked: only a running node executes it')
]

/** Examines a node directory whose node does not answer, and the machine. */
export async function examineDirectory(dir: string, lastFailure = ''): Promise<DoctorReport> {
  const checks: DoctorCheck[] = []
  const config = await examineConfig(dir, checks)
  const running = await examineLocked(dir, config, checks)
  if (!running && lastFailure !== '') checks.unshift(reportFailure(lastFailure))
  checks.push(...NOT_CHECKED)
  checks.push(...(await tryFileSystem(await findDataDir(dir))), ...(await examineFilesAndMachine(dir)))
  return { running, checks }
}

/**
 * The part of `examineDirectory` that `status` runs. Scripts call that while a node starts, so it takes neither the lock
 * nor the ports. A start that fails on those, or on the stores, records its own error.
 */
export async function examineWithoutLock(dir: string): Promise<DoctorCheck[]> {
  const checks: DoctorCheck[] = []
  try {
    await checkHistory(dir)
    await refuseNewerFormat(dir)
  } catch (error) {
    if (!(error instanceof DirectoryError)) throw error
    // What another user cannot read or write says nothing about the node.
    return error.code === 'not-reachable' ? [] : [raise('cannot-start', error.message)]
  }
  checks.push(...(await examineMissingStore(dir)))
  // The secret key may be in the node's environment alone.
  await examineConfig(dir, checks, { needsKey: false })
  return [...checks, ...(await examineFilesAndMachine(dir))]
}

async function findDataDir(dir: string): Promise<string> {
  const { hist } = contractPaths(dir)
  return (await isReachable(hist)) ? hist : dir
}

async function examineFilesAndMachine(dir: string): Promise<DoctorCheck[]> {
  const dataDir = await findDataDir(dir)
  return [
    await examineSecret(dir),
    ...(await examineLinks(dir)),
    ...(await examineSetAside(dir)),
    ...(await examineStateOwner(dir)),
    ...examineMachine(dataDir, { isOwn: false }),
    await examineDiskSpeed(dataDir)
  ]
}

/** Only a warning, because the cause may be gone by now, and scripts start a node once `doctor` passes. */
function reportFailure(whenAndWhy: string): DoctorCheck {
  const advice = 'remove that cause if it is still there, and start the node'
  return raise('cannot-start', `it failed ${whenAndWhy}`, advice, { name: 'last run', state: 'warning' })
}

async function tryFileSystem(dataDir: string): Promise<DoctorCheck[]> {
  const trial = await makeUniqueDir(join(dataDir, '.doctor-')).catch(() => null)
  // Another check reports why the directory is not writable.
  if (trial === null) return []
  try {
    return examineFileSystem(describeLacks(dataDir, await findLacks(trial)))
  } finally {
    await removeAll(trial)
  }
}

function toChecks(code: Code, error: unknown): DoctorCheck[] {
  if (!(error instanceof ConfigError)) throw error
  return error.problems.map(({ message }) => raise(code, message.replace(/^hp\.cfg: /, '')))
}

async function examineConfig(
  dir: string,
  checks: DoctorCheck[],
  options: { needsKey?: boolean } = {}
): Promise<NodeConfig | null> {
  try {
    const config = await loadConfig(dir, options)
    checks.push(check('hp.cfg', 'ok', 'it is valid'))
    checks.push(...examineWarnings(config))
    if (config.users.tls !== null) checks.push(...examineCertificate(await readTlsFile(config.users.tls.certPath)))
    return config
  } catch (error) {
    checks.push(...toChecks('config-invalid', error))
    return null
  }
}

/** Runs the checks that need the directory's lock. Returns true if a node holds the lock. */
async function examineLocked(dir: string, config: NodeConfig | null, checks: DoctorCheck[]): Promise<boolean> {
  try {
    await using _lock = await acquireNodeLock(dir, 'command')
    await examineStores(dir, config, checks)
    const mayStart = checks.every(({ code }) => code !== 'ledgers-lost')
    const advice = mayStart ? 'start it with `hp-p2p run`; `doctor` checks more on a running node' : null
    checks.unshift(check('node', 'note', 'it does not run', advice))
    return false
  } catch (error) {
    if (isDiskFull(error)) {
      checks.unshift(raise('cannot-start', `it cannot start (${messageOf(error)})`, adviseOnFiles(error, dir)))
      return false
    }
    if (!(error instanceof DirectoryError)) throw error
    const isRunning = error.code === 'already-running'
    const found = isRunning ? 'it is running but does not answer' : error.message
    const advice = isRunning ? 'it may be starting: try again, and read its log if it still does not answer' : null
    checks.unshift(raise('cannot-start', found, advice))
    return isRunning
  }
}

async function examineStores(dir: string, config: NodeConfig | null, checks: DoctorCheck[]): Promise<void> {
  if (config !== null) await examinePorts(config, checks)
  const networkId = await examineStore(dir, config, checks)
  if (config === null) return
  if (networkId !== null) checks.push(await examineJournal(dir, networkId, config.keys.publicKey))
  checks.push(...examineStoredSizes(config), ...(await trySandbox(config)))
}

async function examinePorts(config: NodeConfig, checks: DoctorCheck[]): Promise<void> {
  try {
    await checkPorts(config)
    checks.push(check('ports', 'ok', 'the ports in hp.cfg are free'))
  } catch (error) {
    checks.push(...toChecks('port-unavailable', error))
  }
}

/** Checks the ledger store. Returns its network's id, or null if the store is empty or unreadable. */
async function examineStore(dir: string, config: NodeConfig | null, checks: DoctorCheck[]): Promise<string | null> {
  const { ledgers } = contractPaths(dir)
  const missing = await examineMissingStore(dir)
  checks.push(...missing)
  if (missing.length > 0) return null
  // Opening a store that cannot be examined says what is wrong with it.
  if (!(await exists(ledgers).catch(() => true))) {
    checks.push(check('ledgers', 'note', 'there are none yet: the first start creates them'))
    return null
  }
  try {
    return await withLedgerStore(dir, async (store) => {
      const genesis = store.getGenesis()
      if (genesis === null) {
        checks.push(check('ledgers', 'note', 'there are none yet'))
        return null
      }
      const chain = await examineChain(store)
      const agreed = await store.configAt(store.tip().seq + 1)
      checks.push(chain, ...(await examineStoredOutputs(store)), ...examineGaps(store), ...examineRole(agreed, config))
      checks.push(...(await examineStoredChanges(store)))
      return networkIdOf(genesis)
    })
  } catch (error) {
    if (!(error instanceof LedgerStoreError)) throw error
    checks.push(raise('ledger-unreadable', error.message, adviseOnFiles(error, ledgers)))
    return null
  }
}

/** hp.cfg lists the accepted recoveries. Without that list a chain with a recovery cannot be judged. */
async function examineChain(store: LedgerStore): Promise<DoctorCheck> {
  try {
    return await examineLedgers(store)
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
  }
  return check(
    'ledgers',
    'note',
    'they cannot be verified without a valid hp.cfg',
    'correct hp.cfg, and run `doctor` again'
  )
}

/** The ledgers decide the role, because `unl` in hp.cfg is only the initial UNL. */
function examineRole(agreed: ConsensusConfig | null, config: NodeConfig | null): DoctorCheck[] {
  if (agreed === null || config === null) return []
  const isMember = agreed.unl.includes(config.keys.publicKey)
  const role = isMember ? `validator, one of ${agreed.unl.length}` : 'observer: it does not vote'
  return [check('role', 'ok', `${role}, as of its last stored ledger`)]
}

/** Probes the sandbox without starting the contract. */
async function trySandbox(config: NodeConfig): Promise<DoctorCheck[]> {
  const logDir = await makeUniqueDir(join(tmpdir(), 'hp-doctor-'))
  const runner = createRunner(config, log, { logDir })
  try {
    // The runner's `sandbox` property reports the failure.
    await runner.start().catch(() => {})
    return examineSurroundings(runner).map((each) =>
      each.name === 'sandbox' && each.state === 'ok'
        ? { ...each, found: `${each.found} works in this command's environment; the node's PATH or user may differ` }
        : each
    )
  } finally {
    await runner.stop()
    await removeAll(logDir)
  }
}
