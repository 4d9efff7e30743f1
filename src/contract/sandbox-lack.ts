/**
 * Finds out whether this machine has a sandbox, for commands whose keys and data are thrown away. Only those may turn
 * the sandbox off by themselves. A real node refuses to start instead.
 */

import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { loadLibc } from '../base/system/libc.ts'
import { usesLinux } from '../base/system/platform.ts'
import { withTempDir } from '../base/util/files.ts'
import { DEFAULT_LIMITS } from './limits.ts'
import { ContractRunner } from './runner.ts'
import { checkLayout } from './sandbox/layout.ts'

/**
 * Starts the sandbox as a node does. Call it while no contract of this process runs.
 *
 * @param nodeDir where the node will lie, since some places cannot be confined
 * @returns why there is no sandbox, with the remedy, or null
 */
export async function findSandboxLack(nodeDir?: string): Promise<string | null> {
  const lack = await withTempDir(join(tmpdir(), 'hp-p2p-sandbox-'), async (dir) => {
    const runner = new ContractRunner({
      dir,
      binary: process.execPath,
      args: [],
      publicKey: '0'.repeat(64),
      logDir: join(dir, 'log'),
      limits: DEFAULT_LIMITS,
      log: pino({ level: 'silent' })
    })
    try {
      await runner.start()
    } catch (error) {
      if (runner.sandbox.reason === null) throw error
    } finally {
      await runner.stop()
      // The probe has made this process adopt orphans, which only a runner would reap.
      loadLibc(!usesLinux()).adoptOrphans?.(false)
    }
    return runner.sandbox.reason
  })
  return lack ?? (nodeDir === undefined ? null : checkLayout(nodeDir))
}
