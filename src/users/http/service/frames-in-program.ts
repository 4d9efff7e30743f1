/**
 * Detects whether a program expects framed messages, as all programs that use a contract library do, or plain lines.
 * The HTTP API must know this to pass a request's body on, and contract.json need not say. It first probes the program
 * with an empty read. If reads cannot run, it searches the program's files for a string that every library contains.
 * See "The form of a message" in protocols/http.md.
 */

import fs from 'node:fs'
import { join } from 'node:path'
import { createKeyPair } from '../../../base/crypto/index.ts'
import { Pacer } from '../../../base/util/pacer.ts'
import { listBelow, readPart } from '../../../governance/programs/files.ts'
import { PIECE_BYTES } from '../../../governance/programs/manifest.ts'
import { PAGE_FOLDER } from '../../../governance/programs/page.ts'
import { withDeadline } from '../../../network/index.ts'
import { ReadError, type Reads } from '../../index.ts'

/** protocols/messages.md gives every library this error. The text survives compilers, bundlers and minifiers. */
const MARK = Buffer.from('malformed frame')
const SEARCHED_BYTES_MAX = 256 * 1024 * 1024
/** Other people's packages may have those words for frames of their own. */
const FOREIGN = new RegExp(`(^|/)node_modules/(?!hp-p2p/)|^${PAGE_FOLDER}/`)
/** A library answers every read with this one frame, whatever its handler does, unless it is in raw mode. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: RS begins a frame.
const ANSWER_OF_READ = /^\x1e- (text|json|bytes|error) [^\x1e\n]*\n$/
const PROBE_TIMEOUT_MS = 20_000

/**
 * Sends an empty read, and returns whether the answer is a frame. Returns null if this node serves no reads or the
 * program fails in them. Rejects on a temporary failure.
 */
export async function answersInFrames(reads: Pick<Reads, 'readWithSeq'>): Promise<boolean | null> {
  try {
    // The form does not depend on the state, so stale data will do.
    const { outputs } = await withDeadline(PROBE_TIMEOUT_MS, undefined, (signal) =>
      reads.readWithSeq(createKeyPair().publicKey, Buffer.from('\n'), signal, { acceptsStale: true })
    )
    return ANSWER_OF_READ.test(Buffer.concat(outputs).toString('latin1'))
  } catch (error) {
    if (error instanceof ReadError && (error.code === 'off' || error.code === 'failed')) return null
    throw error
  }
}

/**
 * Guesses whether the program in `bin` holds a contract library, where no read can tell. A library that is missed here,
 * as in an archive, gets plain lines, which it answers too.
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
