/**
 * Finds the refused requests that have changed files which their library cannot restore (protocols/retries.md).
 *
 * The kernel reports the changes of the state and those of the file of marks in one queue, in the order in which they
 * happened. A write to the marks begins a request. Before the mark of a refusal, the library touches that file, which
 * is another kind of event. What lies between the two is that request's, whichever runtime or child process did it.
 *
 * The queue is read once, after the run. So the finding depends on the program's calls, and not on this node's timing.
 * Where events are missing, a refusal counts as one that may have written, and further runs find out (undo.ts).
 */

import type { Logger } from 'pino'
import { IN } from '../../base/system/inotify.ts'
import { isOwnEntry, ProgramFolders } from './program-folders.ts'

/** A mark that the library has preceded by a touch. */
export interface Checkpoint {
  /** The same for all checkpoints of one request. */
  request: number
  /** Otherwise the request goes on, and its next mark does not begin a new one. */
  isRefusal: boolean
  /** The library has `ledger.db`, and so undoes the changes of db.sqlite itself. */
  hasDatabase: boolean
}

/** Watches the executions of one runner, one at a time. */
export class RefusalWatch {
  readonly #folders: ProgramFolders

  constructor(stateDir: string, log: Logger) {
    this.#folders = new ProgramFolders(stateDir, log)
  }

  /** The program must not be running. */
  begin(marksFd: number): void {
    this.#folders.begin(marksFd)
  }

  /**
   * Returns the refusals that have written or may have, in their order. They end with the first
   * that is known to have written, because later requests may have seen that write.
   */
  findWriters<Point extends Checkpoint>(points: readonly Point[]): Point[] {
    if (!points.some(({ isRefusal }) => isRefusal)) return []
    const writers: Point[] = []
    /** By path, with the entry of `state/` that holds it. A new file that is removed again is no change. */
    const changes = new Map<string, { entry: string; isNew: boolean }>()
    let passed = 0
    let hasNewFolder = false
    let isFound = false
    const isComplete = this.#folders.read({
      onMark: () => {
        if (points[passed]?.request !== points[passed - 1]?.request) changes.clear()
      },
      onTouch: () => {
        const point = points[passed++]
        if (!point?.isRefusal || isFound) return
        isFound = changes.values().some(({ entry }) => isOwnEntry(entry, point.hasDatabase))
        // Nothing is reported from within a folder that this run has made.
        if (isFound || hasNewFolder) writers.push(point)
      },
      onChange: (path, entry, mask) => {
        const isNew = changes.get(path)?.isNew ?? (mask & IN.CREATE) !== 0
        if (isNew && mask & IN.DELETE) changes.delete(path)
        else changes.set(path, { entry, isNew })
        if (mask & IN.ISDIR && mask & (IN.CREATE | IN.MOVED_TO)) hasNewFolder = true
      }
    })
    if (isFound || (isComplete && passed === points.length)) return writers
    // After an overflow, the events up to it are valid. Otherwise, the touches could not be matched with their marks.
    const unseen = points.slice(isComplete ? 0 : passed).filter(({ isRefusal }) => isRefusal)
    const last = unseen.at(-1)
    if (last === undefined || !this.#folders.mayHaveChanged(last.hasDatabase)) return writers
    return isComplete ? unseen : [...writers, ...unseen]
  }

  close(): Promise<void> {
    return this.#folders.close()
  }
}
