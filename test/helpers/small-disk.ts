import { execFileSync } from 'node:child_process'
import { closeSync, mkdirSync, openSync, rmSync, truncateSync, writeFileSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { usesLinux } from '../../src/base/system/platform.ts'

const mounted = new Set<string>()

// Whatever ends this process, no mount outlives it.
process.on('exit', () => {
  for (const dir of mounted) releaseDisk(dir)
})

function mount(dir: string, mb: number, inodes = 0): void {
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${mb}m,nr_inodes=${inodes}`, 'tmpfs', dir], { stdio: 'pipe' })
}

/** Whether this process may mount; asks by doing. */
export function canMountDisks(): boolean {
  if (!usesLinux() || process.getuid?.() !== 0) return false
  const dir = join(tmpdir(), `hp-mount-${process.pid}`)
  mkdirSync(dir)
  try {
    mount(dir, 1)
    execFileSync('umount', [dir])
    return true
  } catch {
    return false
  } finally {
    rmSync(dir, { recursive: true, force: true })
  }
}

/** Mounts a disk of `mb` MB at `dir`, until `releaseDisk`. An inode count of 0 means no limit. */
export function mountSmallDisk(dir: string, mb: number, inodes = 0): void {
  mkdirSync(dir, { recursive: true })
  mount(dir, mb, inodes)
  mounted.add(dir)
}

/** Mounts a case-insensitive disk (NTFS over FUSE) at `dir`. Returns false if the machine cannot do that. */
export function mountFoldingDisk(dir: string, mb = 64): boolean {
  const image = `${dir}.ntfs`
  try {
    writeFileSync(image, '')
    truncateSync(image, mb * 1024 * 1024)
    execFileSync('mkntfs', ['-F', '-Q', '-q', image], { stdio: 'pipe' })
    execFileSync('lowntfs-3g', ['-o', 'ignore_case,permissions', image, dir], { stdio: 'pipe' })
    mounted.add(dir)
    return true
  } catch {
    return false
  } finally {
    // The mount keeps it.
    rmSync(image, { force: true })
  }
}

export function releaseDisk(dir: string): void {
  try {
    mounted.delete(dir)
    execFileSync('umount', ['-l', dir], { stdio: 'pipe' })
  } catch {
    // It was none.
  }
}

/** Takes all room but `left` bytes. Returns how to give it back. */
export function fillDisk(dir: string, left = 0): () => void {
  const path = join(dir, 'filler')
  const spare = join(dir, 'spare')
  if (left > 0) writeFileSync(spare, Buffer.alloc(left, 1))
  const fd = openSync(path, 'w')
  const block = Buffer.alloc(4096, 1)
  try {
    for (;;) writeSync(fd, block)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
  } finally {
    closeSync(fd)
  }
  rmSync(spare, { force: true })
  return () => rmSync(path, { force: true })
}
