import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { ContractRunner, DEFAULT_LIMITS } from '../../src/contract/index.js'
import { TRUE } from './needs.js'

/** Returns why this machine has no sandbox, or null. */
export async function findSandboxLack(): Promise<string | null> {
  const dir = mkdtempSync(join(tmpdir(), 'hp-sandbox-'))
  const runner = new ContractRunner({
    dir,
    binary: TRUE,
    args: [],
    publicKey: '1'.repeat(64),
    logDir: join(dir, 'log'),
    limits: DEFAULT_LIMITS,
    sandbox: { mode: 'auto' },
    log: pino({ level: 'silent' })
  })
  await runner.start()
  await runner.stop()
  rmSync(dir, { recursive: true })
  // The commands for each distribution are too long for the summary of skipped tests.
  return runner.sandbox.reason?.replace(/: install it .*/, '') ?? null
}
