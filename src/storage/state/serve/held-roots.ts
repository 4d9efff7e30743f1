/**
 * Copying a state takes longer than a ledger, so a root must stay readable after newer ones are committed. This file
 * decides which roots are held for that purpose: a lease that each request renews, with bounds against abuse.
 */

import type { Hash } from '../../../base/model/index.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'
import type { DirNode } from '../tree/tree.ts'

/** A peer that copies a state from this node. */
export interface Copier {
  /** The peer's public key. */
  name: string
  /** Members take precedence when not all copiers can be served. */
  isMember: boolean
}

/** A root stays readable for this long after the last request for it. */
const HOLD_MS = 60_000
const ROOTS_MAX = 8
/** A copier may copy one root and compare another. */
const ROOTS_OF_COPIER_MAX = 2
/** Limits the copiers remembered per root. */
const COPIERS_MAX = 64

interface HeldRoot {
  tree: DirNode
  copiers: BoundedMap<string, { askedMs: number; isMember: boolean }>
}

/** The roots that peers are copying. Each is held while requests keep coming, within limits per copier and in total. */
export class HeldRoots {
  readonly #roots = new Map<Hash, HeldRoot>()
  readonly #onDrop: (root: Hash) => void

  /** @param onDrop called for each root that is no longer held */
  constructor(onDrop: (root: Hash) => void) {
    this.#onDrop = onDrop
  }

  get size(): number {
    return this.#roots.size
  }

  has(root: Hash): boolean {
    return this.#roots.has(root)
  }

  /** Returns the tree of a held root, and starts or renews this copier's lease on it. */
  find(root: Hash, copier: Copier): DirNode | undefined {
    const held = this.#roots.get(root)
    if (held !== undefined) this.#note(held, copier)
    return held?.tree
  }

  /** Returns false if other roots take precedence. */
  hold(root: Hash, tree: DirNode, copier: Copier): boolean {
    const held: HeldRoot = { tree, copiers: new BoundedMap(COPIERS_MAX) }
    this.#roots.set(root, held)
    this.#note(held, copier)
    if (this.#roots.size > ROOTS_MAX) this.dropLast()
    return this.#roots.has(root)
  }

  filter(isWanted: (tree: DirNode) => boolean): Hash[] {
    return [...this.#roots].flatMap(([root, { tree }]) => (isWanted(tree) ? [root] : []))
  }

  /** Drops the roots without recent requests. */
  dropOld(): void {
    const oldMs = performance.now() - HOLD_MS
    for (const [root, { copiers }] of this.#roots) {
      for (const [name, { askedMs }] of copiers) if (askedMs < oldMs) copiers.delete(name)
      if (copiers.size === 0) this.#drop(root)
    }
  }

  /** Evicts the least recently requested root, preferring roots that no member copies. */
  dropLast(): void {
    const ranked = [...this.#roots].map(([root, { copiers }]) => {
      const all = [...copiers.values()]
      const members = all.filter(({ isMember }) => isMember)
      const asked = (members.length > 0 ? members : all).map(({ askedMs }) => askedMs)
      return { root, isMember: members.length > 0, askedMs: Math.max(...asked) }
    })
    ranked.sort((a, b) => Number(a.isMember) - Number(b.isMember) || a.askedMs - b.askedMs)
    if (ranked[0] !== undefined) this.#drop(ranked[0].root)
  }

  dropAll(): void {
    for (const root of this.#roots.keys()) this.#drop(root)
  }

  #note({ copiers }: HeldRoot, { name, isMember }: Copier): void {
    copiers.set(name, { askedMs: performance.now(), isMember })
    const own = [...this.#roots].flatMap(([root, held]) => {
      const asked = held.copiers.get(name)
      return asked === undefined ? [] : [{ root, held, askedMs: asked.askedMs }]
    })
    if (own.length <= ROOTS_OF_COPIER_MAX) return
    own.sort((a, b) => a.askedMs - b.askedMs)
    for (const { root, held } of own.slice(0, -ROOTS_OF_COPIER_MAX)) {
      held.copiers.delete(name)
      if (held.copiers.size === 0) this.#drop(root)
    }
  }

  #drop(root: Hash): void {
    this.#roots.delete(root)
    this.#onDrop(root)
  }
}
