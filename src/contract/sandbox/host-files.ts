/**
 * Detects when a long-lived sandbox has become stale. Its mounts were chosen from facts about the host's files, such as
 * a path's type, target or inode. `HostFiles` records each such query with its answer, and repeats the queries before
 * an execution. Where inotify reports no change on the way to a path, the query is skipped.
 */

import { readdirSync, realpathSync, statSync } from 'node:fs'
import { countPathChanges, watchPath } from '../../base/system/path-watch.ts'
import { orElse } from '../../base/util/thrown.ts'
import { kindOf } from './system-paths.ts'

type Question = (path: string) => string | null

/** Remembers what a layout has learned about the host's files. The layout is current as long as all answers stay the same. */
export class HostFiles {
  readonly #answers = new Map<Question, Map<string, string | null>>()
  #systemSeenMs = performance.now()
  /** The kernel reports each change on the way to these paths. Their answers held at this count of changes. */
  #watched: { paths: ReadonlySet<string>; changes: number } | null = null

  kindOf(path: string): ReturnType<typeof kindOf> {
    return this.#ask(kindOf, path)
  }

  realPathOf(path: string): string | null {
    return this.#ask(realPathOrNull, path)
  }

  list(dir: string): string[] {
    return this.#ask(joinNames, dir).split('/').filter(Boolean)
  }

  /** Notes which file a path leads to. A mount keeps to that file even after another has taken its place. */
  watch(path: string): void {
    this.#ask(identityOf, path)
  }

  /** Like `watch`, for a read-only file of the system, which only an update of the machine replaces. */
  watchSystem(path: string): void {
    this.#ask(systemIdentityOf, path)
  }

  /**
   * Returns a path about which an answer has changed, or null.
   *
   * @param systemAgeMs how old the last check of the system's files may be, where they cannot be watched
   */
  findChange(systemAgeMs = 0): string | null {
    const changes = countPathChanges()
    if (this.#watched?.changes === changes) return this.#askAgain(this.#watched.paths, systemAgeMs)
    const asked = new Set([...this.#answers.values()].flatMap((answers) => [...answers.keys()]))
    const paths = new Set([...asked].filter(watchPath))
    const changed = this.#askAgain(new Set(), 0)
    this.#watched = changed === null ? { paths, changes } : null
    return changed
  }

  /** @param outlastsUpdates replaced files of the system do not count. The sandbox then goes on showing the old ones. */
  isStale(systemAgeMs: number, outlastsUpdates: boolean): boolean {
    if (this.findChange(systemAgeMs) === null) return false
    return !outlastsUpdates || this.#askAgain(new Set(), Number.POSITIVE_INFINITY) !== null
  }

  #askAgain(unchanged: ReadonlySet<string>, systemAgeMs: number): string | null {
    const isSystemDue = performance.now() >= this.#systemSeenMs + systemAgeMs
    if (isSystemDue) this.#systemSeenMs = performance.now()
    for (const [question, answers] of this.#answers) {
      if (question === systemIdentityOf && !isSystemDue) continue
      for (const [path, answer] of answers) {
        // A watch covers the way to a directory, and not the names in it.
        if (unchanged.has(path) && question !== joinNames) continue
        if (question(path) !== answer) return path
      }
    }
    return null
  }

  #ask<Answer extends string | null>(question: (path: string) => Answer, path: string): Answer {
    const answers = this.#answers.getOrInsertComputed(question, () => new Map())
    if (!answers.has(path)) {
      answers.set(path, question(path))
      this.#watched = null
    }
    return answers.get(path) as Answer
  }
}

export function realPathOrNull(path: string): string | null {
  return orElse(() => realpathSync.native(path), null)
}

const joinNames = (dir: string): string => readdirSync(dir).join('/')

const systemIdentityOf: Question = (path) => identityOf(path)

function identityOf(path: string): string | null {
  const stat = orElse(() => statSync(path, { throwIfNoEntry: false }), undefined)
  return stat === undefined ? null : `${stat.dev} ${stat.ino}`
}
