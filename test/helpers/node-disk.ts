import { symlinkSync } from 'node:fs'
import { cp, mkdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { onCleanup } from './cleanup.ts'
import { makeTempDir } from './cluster.ts'
import type { NodeProcess } from './node-process.ts'
import { mountSmallDisk, releaseDisk } from './small-disk.ts'

/** Moves the directory of a node that does not run onto a disk of its own of `mb` MB; its log stays outside. */
export async function giveDisk(node: NodeProcess, mb: number): Promise<void> {
  const kept = `${node.dir}.kept`
  const logs = await makeTempDir()
  await rename(node.dir, kept)
  mountSmallDisk(node.dir, mb)
  onCleanup(async () => {
    await node.stop()
    releaseDisk(node.dir)
  })
  await cp(kept, node.dir, { recursive: true, preserveTimestamps: true })
  await rm(kept, { recursive: true })
  await mkdir(join(node.dir, 'log'), { recursive: true })
  symlinkSync(join(logs, 'node.log'), node.logPath)
}
