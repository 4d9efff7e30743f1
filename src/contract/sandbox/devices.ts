import { closeSync, constants, fchmodSync, fstatSync, openSync } from 'node:fs'
import type { BoundLibc } from '../../base/system/libc.ts'
import { SANDBOX_DEVICES } from './layout.ts'

/**
 * Restores the permissions of devices such as /dev/null after an execution. A device cannot be mounted read-only and
 * remain usable. If the node runs as root, its contract owns the devices and could chmod them for the whole machine.
 */
export class DeviceGuard {
  readonly #devices: { fd: number; path: string; mode: number }[] = []
  readonly #libc: BoundLibc

  /** Does nothing where the contract owns no device. */
  constructor(libc: BoundLibc) {
    this.#libc = libc
    if (process.getuid?.() !== 0) return
    for (const path of SANDBOX_DEVICES) {
      try {
        const fd = openSync(path, constants.O_RDONLY)
        this.#devices.push({ fd, path, mode: fstatSync(fd).mode })
      } catch {
        // The sandbox cannot show a device that the machine lacks.
      }
    }
  }

  /** Undoes any change. Returns the path of a device that was changed, or null. */
  restore(): string | null {
    let changed: string | null = null
    for (const { fd, path, mode } of this.#devices) {
      if ((this.#libc.lookAt?.(fd) ?? fstatSync(fd)).mode === mode) continue
      fchmodSync(fd, mode & 0o7777)
      changed = path
    }
    return changed
  }

  close(): void {
    for (const { fd } of this.#devices.splice(0)) closeSync(fd)
  }
}
