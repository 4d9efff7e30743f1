/**
 * What a container must offer before it founds a network. A node starts without either, but then fails its users.
 * Existing volumes are not checked, because their votes may be needed.
 */
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { pino } from 'pino'
import { exists, withTempDir } from '../../base/util/files.js'
import { findInPath, loadConfig, ownVariables, variableOf } from '../../config/index.js'
import { ContractRunner, DEFAULT_LIMITS } from '../../contract/index.js'
import { CONTRACT_PATH } from '../../contract/process/command.js'
import { findMissingProgram } from '../../contract/sandbox/programs.js'
import { CliError } from '../errors.js'

const PACKAGES_ADVICE =
  'name its Debian package in PACKAGES (in .env for Compose, otherwise with --build-arg), and build the image again'

/** Starts the sandbox as a node does, unless the operator has turned it off. */
export async function requireSandbox(): Promise<void> {
  if (ownVariables()[variableOf('sandbox')] === 'off') return
  const { active, reason } = await withTempDir(join(tmpdir(), 'hp-p2p-sandbox-'), async (dir) => {
    const runner = new ContractRunner({
      dir,
      binary: process.execPath,
      args: [],
      publicKey: '0'.repeat(64),
      logDir: join(dir, 'log'),
      limits: DEFAULT_LIMITS,
      sandbox: { mode: 'auto' },
      log: pino({ level: 'silent' })
    })
    await runner.start()
    await runner.stop()
    return runner.sandbox
  })
  if (active) return
  throw new CliError(
    `no network was founded, because without the sandbox its nodes would refuse every read. Fix this on the host, or put SANDBOX=off into .env (see "The sandbox" in docs/reference/containers.md): ${reason}`
  )
}

export async function requireInterpreter(dir: string): Promise<void> {
  const { binary, args } = (await loadConfig(dir, { checkFiles: false })).contract
  const found = (await exists(binary)) ? binary : await findInPath(basename(binary))
  const missing = found === null ? basename(binary) : findMissingProgram([found, ...args], dir, CONTRACT_PATH)
  if (missing !== null)
    throw new CliError(`no network was founded, because the image lacks ${missing}: ${PACKAGES_ADVICE}`)
}
