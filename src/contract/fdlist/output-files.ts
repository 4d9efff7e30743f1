import { fstatSync } from 'node:fs'
import type { BoundLibc, FileFacts } from '../../base/system/libc.ts'
import { closeQuietly, type TempFiles } from '../temp-files.ts'

/** The pool keeps this many files beyond the last execution's need, for new users. */
const SPARE_MAX = 64

export interface OutputFile {
  readonly fd: number
  /** The file's metadata at its creation, or null without statx. */
  readonly made: FileFacts | null
  /** True if the contract has exited without changing the file's content or metadata. */
  isAsMade: boolean
}

/**
 * A pool of output files. Most users get no output, and creating thousands of files would dominate an execution's cost.
 *
 * A file is reused only if it is untouched and no process holds it. A process that outlives its execution can therefore
 * never write into a later execution's outputs.
 */
export class OutputFiles {
  readonly #files: TempFiles
  readonly #libc: BoundLibc
  readonly #spare: OutputFile[] = []

  constructor(files: TempFiles, libc: BoundLibc) {
    this.#files = files
    this.#libc = libc
  }

  /** An empty file, open to read and to append. Throws an error with the system's code. */
  open(): OutputFile {
    const spare = this.#spare.pop()
    if (spare !== undefined) return Object.assign(spare, { isAsMade: false })
    const fd = this.#files.openAppend()
    return { fd, made: this.#libc.lookAt?.(fd) ?? null, isAsMade: false }
  }

  measure({ fd }: OutputFile): number {
    return this.#libc.lookAt?.(fd)?.size ?? fstatSync(fd).size
  }

  /** Returns the final size, and records whether the file is untouched. */
  finish(output: OutputFile): number {
    const { fd, made } = output
    const now = this.#libc.lookAt?.(fd) ?? null
    if (now === null) return fstatSync(fd).size
    output.isAsMade =
      made !== null && now.size + now.blocks === 0 && now.mode === made.mode && now.changed === made.changed
    return now.size
  }

  /** @param areFree whether every process that could write to these files has certainly exited */
  giveBack(outputs: readonly OutputFile[], areFree: boolean): void {
    for (const output of outputs) {
      if (areFree && output.isAsMade) this.#spare.push(output)
      else closeQuietly(output.fd)
    }
    // An execution without users says little about the next execution's need.
    if (outputs.length > 0) this.#trim(outputs.length + SPARE_MAX)
  }

  close(): void {
    this.#trim(0)
  }

  #trim(count: number): void {
    for (const { fd } of this.#spare.splice(count)) closeQuietly(fd)
  }
}
