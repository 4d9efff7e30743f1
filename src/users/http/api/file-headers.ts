/**
 * Builds the HTTP headers for a file that a contract serves. Users may have chosen the file's name and media type, so
 * both are sanitised: no file may run as a script or a page in the node's origin.
 */
import { encodeExtended } from 'content-disposition'

const MEDIA_TYPE = /^([\w!#$&^.+-]{1,127}\/[\w!#$&^.+-]{1,127})\s*(?:;|$)/
const CHARSET = /;\s*charset="?([\w-]{1,40})"?\s*(?:;|$)/
/** A page of the node's origin could load these as its code, whatever the response's own policy says. */
const CODE = /script(1\.\d)?$|^text\/css$|^application\/wasm$/
/** A browser shows these as they are. Any other file is saved when a link leads to it; `img` and `video` still show it. */
const SHOWN = /^(text\/plain|image\/(png|jpeg|gif|webp|avif))$/
/** Control characters, lone surrogates, bidirectional marks, line separators and path separators. */
const NOT_IN_NAME = /[\p{Cc}\p{Cs}\p{Bidi_Control}\u2028\u2029/\\]/gu
/**
 * A long name keeps its start, and its end with the extension. Proxies often allow only 4 KiB of headers, and an
 * escaped character may take 12 bytes.
 */
const NAME_LETTERS = { start: 160, end: 20 }

export function headersOfFile({ name, type }: { name: string; type: string }): Record<string, string> {
  const given = type.trim().toLowerCase()
  const named = MEDIA_TYPE.exec(given)?.[1] ?? 'application/octet-stream'
  const mediaType = CODE.test(named) && named !== 'application/postscript' ? 'text/plain' : named
  const charset = CHARSET.exec(given)?.[1] ?? (mediaType === 'text/plain' ? 'utf-8' : undefined)
  return {
    'Content-Type': charset === undefined ? mediaType : `${mediaType}; charset=${charset}`,
    'Content-Disposition': dispositionOf(name, SHOWN.test(named) ? 'inline' : 'attachment'),
    // The URL may contain a signature.
    'Referrer-Policy': 'no-referrer'
  }
}

function dispositionOf(given: string, type: 'inline' | 'attachment'): string {
  const letters = [...(given.replace(NOT_IN_NAME, '_') || 'file')]
  letters.splice(NAME_LETTERS.start, Math.max(0, letters.length - NAME_LETTERS.start - NAME_LETTERS.end))
  const name = letters.join('')
  // Programs that do not know `filename*` also disagree on quotes, percent signs and Latin-1.
  const plain = name.replace(/[^ -~]|["%;]/gu, '_')
  // The library's own `create` leaves out the quotes where it may, and many clients look for them.
  const disposition = `${type}; filename="${plain}"`
  return plain === name ? disposition : `${disposition}; filename*=${encodeExtended(name)}`
}
