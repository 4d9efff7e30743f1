/**
 * Receives files that users upload. A file is too large for one request, so the client sends the steps `begin`, `piece`
 * (repeatedly) and `end`, or `cancel`. The contract's `mayUpload` is asked at `begin` and at `end`, and its handler
 * runs only at `end`.
 *
 * Unfinished uploads are listed in the state, where their number and size are bounded, and idle ones are evicted by the
 * ledger's time. protocols/files.md has the format.
 */
import { limits, Refusal, type UploadedFile } from './api.ts'
import { loadBuiltin } from './builtins.ts'
import type { FileDisk } from './file-disk.ts'
import type { FileStore, StoredFile } from './files.ts'
import { toTextOrNull } from './lines.ts'

/** No text begins like this, because UTF-8 lacks the byte FF. */
export const UPLOAD_MARK = '\xffhp-upload/1 '
const STEP = /^([0-9a-f]{32}) (begin|piece|end|cancel) (\d{1,15})\n/
const ABOUT = /^([^\n]{0,1024})\n([ -~]{0,255})\n/
/** The first line of an age file, binary or armored. */
const SEALED = /^(age-encryption\.org\/v1|-----BEGIN AGE ENCRYPTED FILE-----\r?)\n/
const NOT_SEALED = 'the contract takes only sealed files: encrypt the file with `seal` or age first'
const UNFINISHED = 'unfinished.json'
/** An upload that has been idle for this long may be evicted by a new one. */
const RESTING_SECONDS = 60

interface Unfinished extends StoredFile {
  received: number
  /** Set if the contract takes this file only sealed. */
  sealed?: true
  /** The ledger's time at the last step. */
  time: number
  user: string
}

/** Calls the contract with a user's message, whose bytes are in a latin1 string, and with the file. */
type Call = (message: string, file: UploadedFile) => unknown

const sha256 = (text: string, bytes: Uint8Array = new Uint8Array()): string =>
  loadBuiltin('node:crypto').createHash('sha256').update(text).update(bytes).digest('hex')

const aboutOf = ({ id, name, type, size }: UploadedFile): UploadedFile => ({ id, name, type, size })

/** A sender that knows nothing of sealing misses `received` in the first form, and stops before it sends any byte. */
const answerToBegin = ({ sealed, received }: Unfinished): object => (sealed ? { sealed } : { received })

export class Uploads {
  private readonly disk: FileDisk
  private readonly store: FileStore
  private readonly time: number

  constructor(disk: FileDisk, store: FileStore, time: number) {
    this.disk = disk
    this.store = store
    this.time = time
  }

  /**
   * Returns the step's answer. Every step but `end` may be repeated.
   *
   * @param handle null if the step is only to be judged, for the gate
   */
  async serve(user: string, payload: string, mayUpload: Call, handle: Call | null): Promise<unknown> {
    const [head, key, step, digits] = STEP.exec(payload.slice(UPLOAD_MARK.length)) ?? []
    if (head === undefined) throw new Refusal('malformed upload')
    const number = Number(digits)
    const body = payload.slice(UPLOAD_MARK.length + head.length)
    const id = sha256(`${user} ${key}`).slice(0, 32)
    const all = this.#load()
    const known = all.find((each) => each.id === id)
    const others = all.filter((each) => each !== known)
    const admit = async (message: string, file: UploadedFile): Promise<Pick<Unfinished, 'sealed'>> => {
      const consent = await mayUpload(message, aboutOf(file))
      if (!consent) throw new Refusal('you may not upload this file')
      if (consent !== 'sealed') return {}
      if (file.size === 0) throw new Refusal(NOT_SEALED)
      return { sealed: true }
    }
    if (step === 'begin') {
      if (known !== undefined) return answerToBegin(known)
      if (this.store.find(id) !== null) throw new Refusal('this upload is complete already')
      const [about, nameBytes = '', type = ''] = ABOUT.exec(body) ?? []
      const name = toTextOrNull(nameBytes)
      if (about === undefined || name === null)
        throw new Refusal("a file's name must be text of at most 1,024 bytes, and its type ASCII of at most 255")
      if (number > limits.fileBytes) throw new Refusal(`a file may have at most ${limits.fileBytes} bytes`)
      const terms = await admit(body.slice(about.length), { id, name, type, size: number })
      if (handle === null) return null
      const upload = { hash: sha256(''), id, name, received: 0, ...terms, size: number, time: this.time, type, user }
      this.#save([...this.#makeRoom(others, upload), upload])
      return answerToBegin(upload)
    }
    if (step === 'cancel' && handle !== null) {
      if (known !== undefined) this.#save(this.#drop(all, [known]))
      return null
    }
    if (known === undefined)
      throw new Refusal('this upload has ended, or has rested for too long: upload the file again')
    if (handle === null) return null
    if (step === 'piece') return { received: this.#append(known, others, number, Buffer.from(body, 'latin1')) }
    if (known.received < known.size) throw new Refusal('the file is not complete')
    if ((await admit(body, known)).sealed && !known.sealed)
      throw new Refusal('the contract takes only sealed files now: upload the file again')
    this.#save(others)
    this.store.complete(known)
    return await handle(body, aboutOf(known))
  }

  dropAbandoned(): void {
    const all = this.#load()
    const abandoned = all.filter(({ time }) => this.time - time >= limits.uploadSeconds)
    if (abandoned.length > 0) this.#save(this.#drop(all, abandoned))
  }

  #append(upload: Unfinished, others: Unfinished[], offset: number, bytes: Buffer): number {
    const { id, received, size, hash } = upload
    if (offset !== received || bytes.length === 0) return received
    if (received + bytes.length > size) throw new Refusal('the file is larger than it was announced')
    if (upload.sealed && offset === 0 && !SEALED.test(bytes.toString('latin1', 0, 64))) throw new Refusal(NOT_SEALED)
    this.store.append(id, received, bytes)
    this.#save([
      ...others,
      { ...upload, received: received + bytes.length, hash: sha256(hash, bytes), time: this.time }
    ])
    return received + bytes.length
  }

  /** Returns the uploads that stay. The list begins with those that have been idle longest. */
  #makeRoom(all: Unfinished[], { user, size }: Unfinished): Unfinished[] {
    for (let kept = all; ;) {
      const own = kept.filter((each) => each.user === user)
      const bytes = kept.reduce((sum, each) => sum + each.size, size)
      const isOwnFull = own.length >= limits.userUploads
      if (!isOwnFull && kept.length < limits.uploads && bytes <= limits.uploadBytes) return kept
      const [oldest] = isOwnFull ? own : kept
      if (oldest === undefined || this.time - oldest.time < RESTING_SECONDS)
        throw new Refusal('too many uploads are under way: try again in a minute')
      kept = this.#drop(kept, [oldest])
    }
  }

  #drop(all: Unfinished[], dropped: Unfinished[]): Unfinished[] {
    for (const { id, received } of dropped) this.store.dropBlocks(id, received)
    return all.filter((each) => !dropped.includes(each))
  }

  #load(): Unfinished[] {
    return JSON.parse(this.disk.read(UNFINISHED)?.toString() ?? '[]') as Unfinished[]
  }

  #save(all: Unfinished[]): void {
    this.disk.write(UNFINISHED, all.length === 0 ? null : Buffer.from(JSON.stringify(all)))
  }
}
