/**
 * Keeps the journal's newest groups (the file operations of one ledger each) in memory, so that a replica that is a few
 * ledgers behind can apply the same small writes instead of copying whole blocks.
 */

import type { Hash } from '../../../base/model/index.ts'
import type { Operation } from '../tree/changes.ts'
import { Overlay } from './overlay.ts'

/** The most that stays in memory, by `weightOf`. That holds for a single group too. */
export const GROUPS_WEIGHT_MAX = 16 * 1024 * 1024

/** The operations that turn the state `base` into the state `root`. */
export interface Group {
  base: Hash
  root: Hash
  operations: readonly Operation[]
  weight: number
}

/** Until a replica has asked for the first time, only the last group is kept. */
export class RecentGroups {
  readonly #groups: Group[] = []
  #weight = 0
  #isAsked = false

  add(group: Group): void {
    this.#groups.push(group)
    this.#weight += group.weight
    while (this.#weight > GROUPS_WEIGHT_MAX || (!this.#isAsked && this.#groups.length > 1)) {
      this.#weight -= this.#groups.shift()?.weight ?? 0
    }
  }

  /** Returns what turns the state `base` into the state `root`, or undefined if a step between them is gone. */
  between(base: Hash, root: Hash): Overlay | undefined {
    this.#isAsked = true
    const steps: Group[] = []
    // Groups that were never agreed lie between the steps.
    for (let at = this.#groups.length - 1, reached = root; reached !== base; at--) {
      const group = this.#groups[at]
      if (group === undefined) return undefined
      if (group.root !== reached) continue
      steps.push(group)
      reached = group.base
    }
    const overlay = new Overlay()
    for (const { operations } of steps.reverse()) overlay.add(operations)
    return overlay
  }
}
