/**
 * Keeps a small file's last content in memory, and writes it back if the file is deleted or cut short. A save on a full
 * disk empties hp.cfg, for example, which may hold the only copy of the node's key. Any other change is an edit.
 */

import fs from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { syncDir } from '../util/durable-file.js'
import { isAbsence, makeDirs } from '../util/files.js'
import type { FileLoss, LossKind } from './watched-file.js'

/** An editor also removes or empties a file while it saves, so a loss must last for this many checks. */
const CHECKS_BEFORE_RESCUE = 3

/** An edit that removes a typo from the end of a JSON file also leaves a prefix of it. */
function isWholeObject(latin1: string): boolean {
  try {
    // This skips a byte order mark, and the zero bytes of UTF-16.
    JSON.parse(latin1.replace(/^[^{]*/, '').replaceAll('\0', ''))
    return true
  } catch {
    return false
  }
}

export class RememberedFile {
  #known: { text: string; mode: number; stamp: string } | undefined
  #checksLost = 0

  constructor(readonly path: string) {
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
      if (now.length < before.length && before.startsWith(now) && !isWholeObject(now)) return 'truncated'
      this.#known = { text, mode: mode & 0o777, stamp }
      return null
    } catch (error) {
      // A file that cannot be read may be somebody's edit, and must not be overwritten.
      return isAbsence(error) ? 'deleted' : null
    }
  }

  /** @param isUrgent true if there is no time or no need to wait for an editor */
  async rescue(isUrgent: boolean): Promise<FileLoss[]> {
    const { path } = this
    const kind = this.refresh()
    const known = this.#known
    this.#checksLost = kind === null || known === undefined ? 0 : this.#checksLost + 1
    if (kind === null || known === undefined || (this.#checksLost < CHECKS_BEFORE_RESCUE && !isUrgent)) return []
    await makeDirs(dirname(path), 0o700)
    // Whoever has emptied the file may have created it anew, readable by everybody.
    if (kind === 'truncated' && (fs.statSync(path).mode & 0o777) !== known.mode) fs.chmodSync(path, known.mode)
    // Writing in place keeps a symlink or a mount. A torn write counts as a truncation again.
    await writeFile(path, known.text, { encoding: 'latin1', mode: known.mode, flush: true })
    await syncDir(dirname(path))
    this.#checksLost = 0
    return [{ path, kind }]
  }
}
