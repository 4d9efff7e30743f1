import type { ContractFiles } from './contract.ts'

/** The files of a node, which have identities beside their contents. */
export interface OpenableFiles extends ContractFiles {
  inodeOf(path: string): number | undefined
}

/** What a resident contract keeps of the state: it reads no file twice, and holds each one open. */
export class ResidentMemory implements ContractFiles {
  readonly program: string | undefined
  readonly #files: OpenableFiles
  readonly #known = new Map<string, { bytes: Buffer | undefined; inode: number | undefined }>()

  /** @param program the hash of the program that was started; undefined for the original one */
  constructor(files: OpenableFiles, program: string | undefined) {
    this.program = program
    this.#files = files
  }

  read(path: string): Buffer | undefined {
    if (!this.#known.has(path)) {
      const bytes = this.#files.read(path)
      this.#remember(path, bytes && Buffer.from(bytes))
    }
    return this.#known.get(path)?.bytes
  }

  write(path: string, bytes: Buffer): void {
    this.#files.write(path, bytes)
    this.#remember(path, bytes)
  }

  remove(path: string): void {
    this.#files.remove(path)
    this.#remember(path, undefined)
  }

  /** @returns a file that somebody else has changed or replaced, or null */
  findStale(): string | null {
    for (const [path, { bytes, inode }] of this.#known) {
      const now = this.#files.read(path)
      if (this.#files.inodeOf(path) !== inode || (bytes !== undefined && !now?.equals(bytes))) return path
    }
    return null
  }

  #remember(path: string, bytes: Buffer | undefined): void {
    this.#known.set(path, { bytes, inode: this.#files.inodeOf(path) })
  }
}
