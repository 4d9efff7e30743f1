import { Refusal } from './api.ts'
import { fs } from './builtins.ts'
import { isThere } from './state-files.ts'

const DIR = 'state/hp-files'

/** The folder of the uploaded files. Changes wait in memory until the execution ends, so that a request's can be undone. */
export class FileDisk {
  private readonly readOnly: boolean
  /** Null marks a deleted file. */
  readonly #changes = new Map<string, Buffer | null>()
  readonly #undo = new Map<string, Buffer | null | undefined>()

  constructor(readOnly: boolean) {
    this.readOnly = readOnly
  }

  read(name: string): Buffer | null {
    const changed = this.#changes.get(name)
    if (changed !== undefined) return changed
    return isThere(`${DIR}/${name}`) ? fs.readFileSync(`${DIR}/${name}`) : null
  }

  write(name: string, content: Buffer | null): void {
    if (this.readOnly) throw new Refusal('a read cannot change the state')
    if (!this.#undo.has(name)) this.#undo.set(name, this.#changes.get(name))
    this.#changes.set(name, content)
  }

  /** Keeps or undoes the changes of the current request. */
  endRequest(isKept: boolean): void {
    if (this.#undo.size === 0) return
    for (const [name, content] of isKept ? [] : this.#undo) {
      if (content === undefined) this.#changes.delete(name)
      else this.#changes.set(name, content)
    }
    this.#undo.clear()
  }

  save(): void {
    for (const [name, content] of this.#changes) {
      const path = `${DIR}/${name}`
      if (content === null) fs.rmSync(path, { force: true })
      else {
        fs.mkdirSync(path.slice(0, path.lastIndexOf('/')), { recursive: true })
        // ext4 writes a file to the disk at once if it was emptied first, which the node's journal makes needless.
        fs.writeFileSync(path, content, { flag: isThere(path) ? 'r+' : 'w' })
        fs.truncateSync(path, content.length)
      }
    }
  }
}
