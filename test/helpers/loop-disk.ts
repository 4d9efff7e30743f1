import { execFileSync } from 'node:child_process'
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { usesLinux } from '../../src/base/system/platform.ts'
import { messageOf } from '../../src/base/util/thrown.ts'
import { releaseDisk } from './small-disk.ts'
import { waitUntil } from './wait.ts'

/** XFS needs at least 300 MB. The image is sparse. */
const IMAGE_BYTES = 320 * 1024 * 1024

function run(program: string, ...args: string[]): string {
  return execFileSync(program, args, { stdio: 'pipe', encoding: 'utf8' })
}

/**
 * An XFS file system in an image file, whose power a test can cut. XFS shows a missing sync as an empty file, whereas
 * ext4 often hides it.
 */
export class LoopDisk {
  readonly #home = realpathSync(mkdtempSync(join(tmpdir(), 'hp-loop-')))
  #boots = 0
  /** The mount point. */
  readonly dir = join(this.#home, 'disk')

  get #image(): string {
    return join(this.#home, `image-${this.#boots}`)
  }

  /** Returns a mounted disk, or the reason why this machine cannot have one. */
  static create(): LoopDisk | string {
    if (!usesLinux() || process.getuid?.() !== 0) return 'needs root on Linux, to mount a file system'
    const disk = new LoopDisk()
    process.on('exit', disk.remove)
    try {
      mkdirSync(disk.dir)
      writeFileSync(disk.#image, '')
      truncateSync(disk.#image, IMAGE_BYTES)
      run('mkfs.xfs', '-q', disk.#image)
      disk.#mount()
      // A machine may allow the mount and refuse the shutdown.
      disk.cutPower()
      run('umount', disk.dir)
      disk.#mountCopy()
      return disk
    } catch (error) {
      disk.remove()
      return `needs xfsprogs, and a loop device with XFS (${messageOf(error).split('\n')[0]})`
    }
  }

  /** Stops the file system at once. Whatever it has not written yet is lost, and all further calls fail. */
  cutPower(): void {
    // If the image were not mounted, the shutdown would hit the file system that holds the mount point.
    const { dev } = statSync(this.dir)
    const device = run('findmnt', '--noheadings', '--output', 'MAJ:MIN', '--mountpoint', this.dir).trim()
    const backing = readFileSync(`/sys/dev/block/${device}/loop/backing_file`, 'utf8').trim()
    if (dev === statSync(this.#home).dev || backing !== this.#image) throw new Error(`${this.dir} is not the image`)
    run('xfs_io', '-x', '-c', 'shutdown', this.dir)
  }

  /** Mounts the disk again after a cut, as soon as the processes that used it have ended. */
  async reboot(): Promise<void> {
    await waitUntil('the disk to be unmounted', () => {
      try {
        run('umount', this.dir)
        return true
      } catch {
        return false
      }
    })
    this.#mountCopy()
  }

  readonly remove = (): void => {
    process.off('exit', this.remove)
    releaseDisk(this.dir)
    rmSync(this.#home, { recursive: true, force: true })
  }

  /** The mount namespace of another test may keep the stopped file system alive, so its image cannot be used again. */
  #mountCopy(): void {
    const old = this.#image
    this.#boots++
    run('cp', '--sparse=always', old, this.#image)
    rmSync(old)
    this.#mount()
  }

  #mount(): void {
    run('mount', '-t', 'xfs', '-o', 'loop,nouuid', this.#image, this.dir)
  }
}
