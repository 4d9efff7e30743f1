import { existsSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'

const MEMORY_DIR = '/dev/shm'

/** A temporary directory in memory if `bytes` fit there. It spares the disk's syncs in tests that are not about them. */
export function quickDir(bytes = 2 ** 30): string {
  if (!existsSync(MEMORY_DIR)) return tmpdir()
  const { bavail, bsize } = statfsSync(MEMORY_DIR)
  return bavail * bsize > bytes ? MEMORY_DIR : tmpdir()
}
