/**
 * Recognises from a failed contract's standard error that it needed something that the sandbox hides, such as a file, a
 * library or the network, and says which setting would provide it.
 */

import { dirname, join, normalize } from 'node:path'
import { isWithin } from '../../base/util/is-within.ts'
import { NODE_FOLDERS } from './layout.ts'

/** How the C library, shells and the common runtimes word these errors. */
const NO_FILE = /no such file|not found|ENOENT|cannot find|cannot open|can't open/i
const NO_LIBRARY = /No module named|while loading shared libraries|cannot open shared object|Can't locate \S+ in @INC/
export const NO_NETWORK =
  /Network is unreachable|ENETUNREACH|EAI_AGAIN|failure in name resolution|Connection refused|ECONNREFUSED/i
const READ_ONLY = /Read-only file system|EROFS/i
/** A path in quotes, between a shell's colons, or as a word. It is repeated in the log, so it has no control characters. */
const PATH =
  /'(\/[^'\p{C}]{1,300})'|"(\/[^"\p{C}]{1,300})"|(?<=: )(\/[^:\p{C}]{1,300})(?=: )|(?<![^\s(=])(\/[^\s:'"(),\p{C}]{1,300})/gu
const OWN_FOLDER = new RegExp(`(?:^|[\\s'"])(?:\\.\\.?/)?(?:${NODE_FOLDERS.join('|')})/`)
const RELATIVE_BIN = /(?:^|[\s'"])(?:\.\.?\/)?bin\//

/** What the contract can see and do in its sandbox. */
export interface Sight {
  /** The paths in the sandbox that show something of the host. */
  shown: readonly string[]
  /** The node directory, as the contract sees it. */
  dir: string
  /** Where bin/ leads, if it is a link. */
  binTarget?: string | null
  isReadOnly: boolean
  hasNetwork: boolean
}

/**
 * Returns a sentence for the operator, or null. It relies on the text alone, because checking the host's files would
 * let a contract find out which of them exist.
 */
export function explainHidden(stderr: string, sight: Sight): string | null {
  const { shown, dir, binTarget, isReadOnly, hasNetwork } = sight
  for (const line of stderr.split('\n').reverse()) {
    if (NO_FILE.test(line)) {
      const paths = [...line.matchAll(PATH)].map((match) => normalize(match.slice(1).join('')))
      const isOwn = (path: string) => NODE_FOLDERS.some((name) => isWithin(path, join(dir, name)))
      if (paths.some(isOwn) || OWN_FOLDER.test(line))
        return `The sandbox hides the node's own folders (${NODE_FOLDERS.join(', ')}): keep what the contract needs in bin or state.`
      const isSeen = (path: string) => dirname(path) === path || shown.some((place) => isWithin(path, place))
      const isInBin = RELATIVE_BIN.test(line) || paths.some((path) => isWithin(path, join(dir, 'bin')))
      if (isInBin && binTarget && !isSeen(binTarget))
        return `bin is a link to ${binTarget}, which the sandbox does not show: add that folder to "sandboxpaths" in hp.cfg.`
      const hidden = paths.findLast((path) => !isSeen(path))
      if (hidden !== undefined && isWithin(hidden, '/tmp'))
        return `The sandbox has its own /tmp, which is empty at each start. If ${hidden} is a file of the machine, add it or its folder to "sandboxpaths" in hp.cfg.`
      if (hidden !== undefined)
        return `The sandbox does not show ${hidden}. If it exists and the contract needs it, add it or its folder to "sandboxpaths" in hp.cfg.`
    }
    if (NO_LIBRARY.test(line))
      return 'The sandbox shows only the libraries of the system and of the runtime itself. If this one is installed elsewhere, put it into bin/, or add its folder to "sandboxpaths" in hp.cfg.'
    if (!hasNetwork && NO_NETWORK.test(line))
      return 'The sandbox has no network. If the contract needs one, set "sandboxnetwork": "host" in hp.cfg. That disables reads, unless you also set "reads": "on".'
    if (READ_ONLY.test(line))
      return `In the sandbox, ${isReadOnly ? 'a read can write only to /tmp' : 'a contract can write only to its state, beside its state, and to /tmp'}.`
  }
  return null
}
