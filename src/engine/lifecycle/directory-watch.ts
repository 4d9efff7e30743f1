import { statSync } from 'node:fs'
import { NodeError } from '../../base/util/node-error.ts'

const POLL_MS = 2000

/**
 * Notices when the node directory of a running node is moved or removed. Parts with open files would carry on,
 * while the other parts and the contract would fail.
 */
export class DirectoryWatch {
  readonly #dir: string
  readonly #inode: bigint | null
  #timer: NodeJS.Timeout | undefined

  constructor(dir: string) {
    this.#dir = dir
    this.#inode = inodeOf(dir)
  }

  /** Null while the directory is in place. */
  get problem(): NodeError | null {
    if (this.#isThere()) return null
    return new NodeError(
      `${this.#dir} was moved or removed while the node ran: start the node again where the directory is now; stop it before you move it`
    )
  }

  #isThere(): boolean {
    try {
      return this.#inode !== null && inodeOf(this.#dir) === this.#inode
    } catch {
      // A disk error does not show that the directory has moved.
      return true
    }
  }

  check(): void {
    const { problem } = this
    if (problem !== null) throw problem
  }

  watch(onGone: (problem: NodeError) => void): void {
    this.#timer = setInterval(() => {
      const { problem } = this
      if (problem === null) return
      this.stop()
      onGone(problem)
    }, POLL_MS)
  }

  stop(): void {
    clearInterval(this.#timer)
  }
}

function inodeOf(path: string): bigint | null {
  return statSync(path, { bigint: true, throwIfNoEntry: false })?.ino ?? null
}
