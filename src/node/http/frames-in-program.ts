import fs from 'node:fs'
import { join } from 'node:path'
import { Pacer } from '../../state/disk/pacer.js'
import { listBelow, readPart } from '../program/files.js'
import { PIECE_BYTES } from '../program/manifest.js'
import { PAGE_FOLDER } from '../program/page.js'

/** protocols/messages.md gives every library this error. The text survives compilers, bundlers and minifiers. */
const MARK = Buffer.from('malformed frame')
const SEARCHED_BYTES_MAX = 256 * 1024 * 1024
/** Other people's packages may have those words for frames of their own. */
const FOREIGN = new RegExp(`(^|/)node_modules/(?!hp-p2p/)|^${PAGE_FOLDER}/`)

/**
 * True if the program in `bin` holds a contract library. A library that is missed here, as in an archive, gets plain
 * lines, which it answers too.
 */
export async function holdsLibrary(bin: string): Promise<boolean> {
  const { files } = await listBelow(bin).catch(() => ({ files: [] }))
  const pacer = new Pacer()
  let left = SEARCHED_BYTES_MAX
  for (const path of files.filter((each) => !FOREIGN.test(each)).sort()) {
    const place = join(bin, path)
    const size = fs.statSync(place, { throwIfNoEntry: false })?.size ?? 0
    for (let at = 0; at < size && left > 0; at += PIECE_BYTES) {
      const piece = await readPart(place, at, Math.min(size - at, PIECE_BYTES + MARK.length)).catch(() => null)
      if (piece?.includes(MARK)) return true
      left -= piece?.length ?? PIECE_BYTES
    }
    if (pacer.due(1)) await pacer.pause()
  }
  return false
}
