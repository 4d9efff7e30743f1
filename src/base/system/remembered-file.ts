/**
 * Keeps a small file's last content in memory, and writes it back if the file is deleted or cut short.
 *
 * Never use this for a secret. A volume that was unmounted on purpose looks like a deleted file, and the secret would be
 * written to the disk beneath it.
 */

import fs from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { syncDir } from '../util/durable-file.ts'
import { isAbsence } from '../util/files.ts'
import type { FileLoss, LossKind } from './watched-file.ts'

export class RememberedFile {
  readonly path: string
  #known: { text: string; mode: number; stamp: string } | undefined

  constructor(path: string) {
    this.path = path
    this.refresh()
  }

  /** Remembers the file as it is now, unless it is lost. */
  refresh(): LossKind | null {
    try {
      const { ino, size, ctimeMs, mode } = fs.statSync(this.path)
      const stamp = `${ino} ${size} ${ctimeMs}`
      if (stamp === this.#known?.stamp) return null
      const text = fs.readFileSync(this.path, 'latin1')
      const [now, before] = [text.trimEnd(), this.#known?.text.trimEnd() ?? '']
      if (now.length < before.length && before.startsWith(now)) return 'truncated'
      this.#known = { text, mode: mode & 0o777, stamp }
      return null
    } catch (error) {
      // A file that cannot be read may be whole, and must not be overwritten.
      return isAbsence(error) ? 'deleted' : null
    }
  }

  async rescue(): Promise<FileLoss[]> {
    const { path } = this
    const kind = this.refresh()
    const known = this.#known
    if (kind === null || known === undefined) return []
    // Whoever has emptied the file may have created it anew, with another mode.
    if (kind === 'truncated' && (fs.statSync(path).mode & 0o777) !== known.mode) fs.chmodSync(path, known.mode)
    // A torn write counts as a truncation again.
    await writeFile(path, known.text, { encoding: 'latin1', mode: known.mode, flush: true })
    await syncDir(dirname(path))
    return [{ path, kind }]
  }
}
