/**
 * Uploads are most of a large state, and never change. A read-only replica therefore hard-links them to the snapshot
 * instead of copying them. Other files are always copied: a program may keep one open between reads, and must then see
 * its changes in the same inode.
 *
 * Invariants:
 * - The state directory is never linked, so it and the snapshot can still repair each other.
 * - A linked inode is never written. `TreeWriter` copies a file with several links before it patches it, and no link is
 *   made while the snapshot is being written.
 * - A link is verified against the tree's hashes before it enters the replica.
 *
 * A read may need an upload before the snapshot has it. The replica then gets a copy, which a later update replaces.
 */

import fs from 'node:fs'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { Pacer } from '../../base/util/pacer.ts'
import { removeTree } from '../../base/util/remove-tree.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { hasModeOf } from './scan/tracked.ts'
import { BlockSource } from './snapshot/source.ts'
import type { StateStore } from './store.ts'
import { blockCount, type DirNode, type FileNode, findNode, sameNode } from './tree/tree.ts'
import { isFinalUpload, isUploadPath } from './tree/uploads.ts'

/** The name of a link until it is verified. */
const CANDIDATE = 'link'
const WRITE_POLL_MS = 2
const NO_HARD_LINKS = new Set(['EPERM', 'ENOTSUP', 'ENOSYS', 'EXDEV'])

export class UploadLinks {
  readonly #store: StateStore
  readonly #stateDir: string
  readonly #scratchDir: string
  readonly #source: BlockSource
  readonly #pacer = new Pacer()
  /** The uploads of which the replica has its own copy. */
  readonly #copies = new Set<string>()
  #isSupported = true
  /** The store's `damageCount` when the first link was made. */
  #damageCount: number | undefined

  constructor(store: StateStore, dirs: { stateDir: string; scratchDir: string }) {
    this.#store = store
    this.#stateDir = dirs.stateDir
    this.#scratchDir = dirs.scratchDir
    this.#source = new BlockSource(dirs.scratchDir)
  }

  /** A repair gives the snapshot a new inode, and leaves the damaged one to the links. */
  get mayBeDamaged(): boolean {
    return this.#damageCount !== undefined && this.#damageCount !== this.#store.damageCount
  }

  canLink(tree: DirNode, file: string, node: FileNode): boolean {
    return (
      this.#isSupported && isFinalUpload(tree, file, node) && sameNode(findNode(this.#store.writtenTree, file), node)
    )
  }

  /** Puts a file of `tree` into the replica. Returns false if the caller has to write it instead. */
  async link(tree: DirNode, file: string, node: FileNode): Promise<boolean> {
    if (!this.#isSupported || !isUploadPath(file)) return false
    if (!this.canLink(tree, file, node)) {
      this.#copies.add(file)
      return false
    }
    this.#copies.delete(file)
    return await this.#linkVerified(file, node)
  }

  /** Replaces the copies of uploads that have reached the snapshot. The replica must hold `tree`. */
  async replaceCopies(tree: DirNode, signal: AbortSignal): Promise<void> {
    for (const file of this.#copies) {
      signal.throwIfAborted()
      const node = findNode(tree, file)
      if (node?.kind === 'file') await this.link(tree, file, node)
      else this.#copies.delete(file)
    }
  }

  async #linkVerified(file: string, node: FileNode): Promise<boolean> {
    const candidate = path.join(this.#scratchDir, CANDIDATE)
    const target = `${this.#stateDir}/${file}`
    while (this.#store.isWritingSnapshot) await delay(WRITE_POLL_MS)
    try {
      fs.linkSync(`${this.#store.snapshotDir}/${file}`, candidate)
    } catch (error) {
      // The copy that follows reports any error that matters.
      if (NO_HARD_LINKS.has(errorCodeOf(error) ?? '')) this.#isSupported = false
      return false
    }
    this.#damageCount ??= this.#store.damageCount
    if (!(await this.#hasContent(candidate, node))) {
      fs.unlinkSync(candidate)
      return false
    }
    await removeTree(target, this.#scratchDir)
    fs.renameSync(candidate, target)
    return true
  }

  async #hasContent(candidate: string, node: FileNode): Promise<boolean> {
    const stat = fs.lstatSync(candidate, { bigint: true })
    if (!hasModeOf(node, stat) || Number(stat.size) !== node.size) return false
    try {
      for (let index = 0; index < blockCount(node.size); index++) {
        if (this.#pacer.due(8)) await this.#pacer.pause()
        if ((await this.#source.read(CANDIDATE, node, index)) === undefined) return false
      }
      return true
    } finally {
      this.#source.close()
    }
  }
}
