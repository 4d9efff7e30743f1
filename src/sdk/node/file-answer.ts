import { loadBuiltin } from './builtins.ts'
import { contents, type FileContent } from './file-content.ts'

/** Return this from a read, and HTTP serves it as a file. All other callers get its name, type and size as JSON. */
export class FileAnswer {
  /** The name under which a browser saves the file. */
  name: string
  /** The media type, such as `image/png`. */
  type: string
  /** The number of bytes. */
  readonly size: number

  /** Makes a file of text or bytes. `ledger.files.get` returns an uploaded one. */
  constructor(content: string | Uint8Array, about: { name?: string; type?: string } = {}) {
    const bytes = Buffer.from(content)
    const hash = () => loadBuiltin('node:crypto').createHash('sha256').update(bytes).digest('hex')
    contents.set(this, { hash, read: (start, end) => bytes.subarray(start, end) })
    this.name = about.name ?? 'file'
    this.type = about.type ?? 'application/octet-stream'
    this.size = bytes.length
  }

  /** Returns the bytes from `start` to before `end`, or all of them. */
  read(start = 0, end = this.size): Buffer {
    if (![start, end].every((place) => Number.isSafeInteger(place) && place >= 0))
      throw new RangeError('start and end must be whole numbers, and not below 0')
    const last = Math.min(end, this.size)
    return start < last ? (contents.get(this) as FileContent).read(start, last) : Buffer.alloc(0)
  }
}
