/**
 * The limits of limits.ts for a stopped node. Opening its state store could repair and hash the whole state, so only the
 * sizes in state/ are read. The watches and the room for reads are known only to a running node.
 */

import { lstatSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { isAbsence } from '../../base/util/files.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { contractPaths, type NodeConfig } from '../../config/index.ts'
import { FILE_BYTES } from '../../contract/process/disk-count.ts'
import { ConfigDates, type SharedLedgers } from '../../storage/ledger/index.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import { readBackupStatus } from '../backup/record.ts'
import { check } from './check.ts'
import { measureBackup, measureChanges, measureState, raiseNear, type StateSizes } from './limits.ts'

function readSizes(stateDir: string): StateSizes {
  const sizes = { entries: 0, bytes: 0, counted: 0, largest: { path: '', bytes: 0 } }
  const folders = ['']
  for (const folder of folders) {
    for (const name of readdirSync(join(stateDir, folder))) {
      const path = join(folder, name)
      const stats = lstatSync(join(stateDir, path), { throwIfNoEntry: false })
      if (stats?.isDirectory()) folders.push(path)
      const bytes = stats?.isFile() ? stats.size : 0
      sizes.entries += 1
      sizes.bytes += bytes
      sizes.counted += Math.max(FILE_BYTES, 512 * (stats?.blocks ?? 0))
      if (bytes > sizes.largest.bytes) sizes.largest = { path, bytes }
    }
  }
  return sizes
}

export function examineStoredSizes(config: NodeConfig): DoctorCheck[] {
  const checks = raiseNear(measureBackup(readBackupStatus(config.dir)))
  try {
    checks.push(...raiseNear(measureState(config, readSizes(contractPaths(config.dir).state))))
  } catch (error) {
    if (!isAbsence(error)) checks.push(check('limits', 'note', `the state's size is not checked: ${messageOf(error)}`))
  }
  return checks
}

export async function examineStoredChanges(store: SharedLedgers): Promise<DoctorCheck[]> {
  const genesis = store.getGenesis()
  const agreed = genesis && (await store.configAt(store.tip().seq + 1))
  if (!agreed) return []
  return raiseNear(measureChanges({ agreed, dates: await ConfigDates.read(store, genesis.config, agreed) }))
}
