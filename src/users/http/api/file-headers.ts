/** Turns a file's name and type, which users may have chosen, into headers that do no harm. */

const MEDIA_TYPE = /^([\w!#$&^.+-]{1,127}\/[\w!#$&^.+-]{1,127})\s*(?:;|$)/
const CHARSET = /;\s*charset="?([\w-]{1,40})"?\s*(?:;|$)/
/** A page of the node's origin could load these as its code, whatever the response's own policy says. */
const CODE = /script(1\.\d)?$|^text\/css$|^application\/wasm$/
/** A browser shows these as they are. Any other file is saved when a link leads to it; `img` and `video` still show it. */
const SHOWN = /^(text\/plain|image\/(png|jpeg|gif|webp|avif))$/
/** Controls, halves of surrogate pairs, marks that reverse the order of letters, and what separates folders. */
const NOT_IN_NAME = /[\p{Cc}\p{Cs}\p{Bidi_Control}\u2028\u2029/\\]/gu
/** Proxies commonly take 4 KiB of headers, and a letter may need 12 bytes. The end has the extension. */
const NAME_LETTERS = { start: 160, end: 20 }

export function headersOfFile({ name, type }: { name: string; type: string }): Record<string, string> {
  const given = type.trim().toLowerCase()
  const named = MEDIA_TYPE.exec(given)?.[1] ?? 'application/octet-stream'
  const mediaType = CODE.test(named) && named !== 'application/postscript' ? 'text/plain' : named
  const charset = CHARSET.exec(given)?.[1] ?? (mediaType === 'text/plain' ? 'utf-8' : undefined)
  return {
    'Content-Type': charset === undefined ? mediaType : `${mediaType}; charset=${charset}`,
    'Content-Disposition': `${SHOWN.test(named) ? 'inline' : 'attachment'}; ${nameParameters(name)}`,
    // The address may hold a signature.
    'Referrer-Policy': 'no-referrer'
  }
}

/** RFC 6266: `filename*` has the name, and `filename` a spelling in ASCII for programs that know no other. */
function nameParameters(given: string): string {
  const letters = [...(given.replace(NOT_IN_NAME, '_') || 'file')]
  letters.splice(NAME_LETTERS.start, Math.max(0, letters.length - NAME_LETTERS.start - NAME_LETTERS.end))
  const name = letters.join('')
  const ascii = name.replace(/[^ -~]|["%;]/gu, '_')
  if (ascii === name) return `filename="${name}"`
  const escaped = encodeURIComponent(name).replace(/['()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16)}`)
  return `filename="${ascii}"; filename*=UTF-8''${escaped}`
}
