import { encodeRequest, type HttpRequest } from '../../../../adapters/http/message.ts'
import { blake3Hex } from '../../../../base/crypto/index.ts'

/** The end of the first word in a JSON string or a form's value. An e-mail address stays valid if that word grows. */
const WORD_ENDS = /(?:":\s?"|(?:^|&)[\w%.[\]-]{1,64}=)[A-Za-z]\w*/g

/**
 * Makes a request like this one for another record, since a mere repetition often overwrites the same key. Each number
 * lengthens one word, of the body or else of the path, so a field that takes only fixed values spoils few of them.
 */
export function varyRequest(request: HttpRequest, number: number): Uint8Array {
  const mark = blake3Hex(Buffer.from(String(number))).slice(0, 16)
  const text = request.body.toString('latin1')
  const ends = [...text.matchAll(WORD_ENDS)].map((found) => found.index + found[0].length)
  const at = ends[number % (ends.length + (request.method === 'PUT' ? 1 : 0))]
  if (at === undefined)
    return encodeRequest({ ...request, target: request.target.replace(/^[^?]*\/[\w-]+/, `$&${mark}`) })
  const headers = request.headers.filter(([name]) => name !== 'content-length')
  return encodeRequest({ ...request, headers, body: Buffer.from(text.slice(0, at) + mark + text.slice(at), 'latin1') })
}
