/**
 * The result of one execution, in the form that compare.ts needs. A result consists of named items: each user's output,
 * each changed path of the state, and the requested config. It can be read at three levels of detail: a summary with
 * one hash per item, an item's block hashes, and a block's bytes. `LocalResult` implements that for an execution on
 * this machine.
 */
import { blake3Hex } from '../../base/crypto/index.ts'
import type { ConsensusConfig, Hash, UserOutput } from '../../base/model/index.ts'
import { ANSWERS_KEY } from '../../base/model/reserved-keys.ts'
import { BLOCK_BYTES } from '../state/disk/limits.ts'
import { BlockSource } from '../state/snapshot/source.ts'
import { changedBlocks, planChanges } from '../state/tree/changes.ts'
import { blockCount, blockHash, type DirNode, type FileNode, findNode } from '../state/tree/tree.ts'

/** A summary lists at most this many outputs, and as many changes of the state. */
export const CHANGES_MAX = 1024
/** An item names the blocks of its first GiB. */
export const BLOCKS_MAX = 16_384
/** A rollback waits while this much changed content is set aside. */
const SAVED_BYTES_MAX = 4 * 1024 * 1024
const SECRET_START_BYTES = 8
const NO_BYTES = new Uint8Array(0)

/**
 * An item of a result is named `output/<user>`, `state/<path>` or `config`. The item `sqlite` is the version that the
 * program has named, and `timeout` exists if a call on the party line has run out of time.
 */
export const ITEMS = {
  output: 'output/',
  state: 'state/',
  config: 'config',
  sqlite: 'sqlite',
  timeout: 'timeout'
} as const
export const ITEM_KINDS = ['nothing', 'data', 'executable', 'directory', 'symlink'] as const

export interface Item {
  kind: (typeof ITEM_KINDS)[number]
  /** The hashes of its content, in blocks of 64 KiB. */
  blocks: Hash[]
}

export interface Summary {
  /** Why the execution failed, or null. */
  failure: string | null
  /** A digest of each item that the execution wrote or removed, by name. */
  changes: Map<string, Hash>
}

/** The result of one execution. It is read piece by piece, because it may lie on another node. */
export interface Result {
  summary(): Promise<Summary>
  item(name: string): Promise<Item>
  /** Returns null if the content is not available. */
  block(name: string, index: number): Promise<Uint8Array | null>
}

export interface ResultParts {
  failure: string | null
  outputs: readonly UserOutput[]
  /** The config that the contract asked for. */
  config?: ConsensusConfig | undefined
  sqliteVersion?: string | undefined
  hasTimedOut?: boolean | undefined
  before: DirNode
  after: DirNode
  /** Files are read from here, for as long as they have the content that `after` names. */
  dir: string
  /** A block that holds the start of this key, as bytes or in hex, is withheld. */
  secret?: Uint8Array
}

/** A result on this machine. It holds only references until it is read, which makes it cheap to keep for each ledger. */
export class LocalResult implements Result {
  readonly parts: ResultParts
  readonly #saved = new Map<Hash, Uint8Array>()
  #savedBytes = 0
  #summary: Promise<Summary> | null = null

  constructor(parts: ResultParts) {
    this.parts = parts
  }

  /** The content that this result holds in memory. */
  get bytes(): number {
    return this.parts.outputs.reduce((sum, { content }) => sum + content.length, this.#savedBytes)
  }

  /**
   * Copies up to 4 MiB of changed blocks into memory, before a rollback or the next execution overwrites them. No
   * contract may run in `dir` meanwhile.
   */
  async save(dir: string): Promise<void> {
    const changes = await planChanges(this.parts.before, this.parts.after)
    const files = changes.slice(0, CHANGES_MAX).filter((change) => change.kind === 'file')
    // Small files come first, so that one large file cannot crowd them out.
    for (const { path, node, base } of files.sort((a, b) => a.node.size - b.node.size)) {
      for (const index of changedBlocks(node, base)) {
        const block = await readBlock(dir, path, node, index)
        if (block === null) break
        if (this.#savedBytes + block.length > SAVED_BYTES_MAX) return
        this.#saved.set(blockHash(node, index), block)
        this.#savedBytes += block.length
      }
    }
  }

  summary(): Promise<Summary> {
    this.#summary ??= this.#summarize()
    return this.#summary
  }

  async item(name: string): Promise<Item> {
    const { kind, content } = this.#find(name)
    const isInMemory = content instanceof Uint8Array
    const length = Math.min(BLOCKS_MAX, blockCount(isInMemory ? content.length : content.size))
    const hashAt = (index: number) => (isInMemory ? blake3Hex(blockOf(content, index)) : blockHash(content, index))
    return { kind, blocks: Array.from({ length }, (_, index) => hashAt(index)) }
  }

  async block(name: string, index: number): Promise<Uint8Array | null> {
    const block = await this.#read(name, index)
    if (block === null || this.parts.secret === undefined) return block
    const start = Buffer.from(this.parts.secret.subarray(0, SECRET_START_BYTES))
    const forms = [start, start.toString('hex'), start.toString('hex').toUpperCase()]
    return forms.some((form) => Buffer.from(block).includes(form)) ? null : block
  }

  async #read(name: string, index: number): Promise<Uint8Array | null> {
    const { content } = this.#find(name)
    if (content instanceof Uint8Array) return blockOf(content, index)
    if (index >= blockCount(content.size)) return NO_BYTES
    const path = name.slice(ITEMS.state.length)
    return this.#saved.get(blockHash(content, index)) ?? (await readBlock(this.parts.dir, path, content, index))
  }

  async #summarize(): Promise<Summary> {
    const { failure, outputs, config, before, after } = this.parts
    const names = [
      // The record of answers follows from the outputs, which show a difference in the contract's own words.
      ...outputs
        .filter(({ user }) => user !== ANSWERS_KEY)
        .slice(0, CHANGES_MAX)
        .map(({ user }) => ITEMS.output + user),
      ...(await planChanges(before, after)).slice(0, CHANGES_MAX).map(({ path }) => ITEMS.state + path),
      ...(config === undefined ? [] : [ITEMS.config])
    ]
    const digestOf = (name: string): Hash => {
      const { kind, content } = this.#find(name)
      return blake3Hex(Buffer.from(kind + (content instanceof Uint8Array ? blake3Hex(content) : content.hash)))
    }
    return { failure, changes: new Map(names.map((name) => [name, digestOf(name)])) }
  }

  /** A name is looked up in the tree and never on the disk, so a peer cannot reach any other file. */
  #find(name: string): { kind: Item['kind']; content: Uint8Array | FileNode } {
    const { outputs, config, sqliteVersion, after } = this.parts
    if (name === ITEMS.timeout && this.parts.hasTimedOut) return { kind: 'data', content: NO_BYTES }
    if (name === ITEMS.sqlite && sqliteVersion !== undefined)
      return { kind: 'data', content: Buffer.from(sqliteVersion) }
    if (name === ITEMS.config && config !== undefined) {
      return { kind: 'data', content: Buffer.from(JSON.stringify(config, Object.keys(config).sort())) }
    }
    const key = name.startsWith(ITEMS.output) ? name.slice(ITEMS.output.length) : null
    const output = outputs.find(({ user }) => user === key)
    if (output !== undefined) return { kind: 'data', content: output.content }
    const node = name.startsWith(ITEMS.state) ? findNode(after, name.slice(ITEMS.state.length)) : undefined
    if (node?.kind === 'file') return { kind: node.executable ? 'executable' : 'data', content: node }
    if (node?.kind === 'link') return { kind: 'symlink', content: Buffer.from(node.target) }
    return { kind: node === undefined ? 'nothing' : 'directory', content: NO_BYTES }
  }
}

function blockOf(content: Uint8Array, index: number): Uint8Array {
  return content.subarray(index * BLOCK_BYTES, (index + 1) * BLOCK_BYTES)
}

async function readBlock(dir: string, path: string, node: FileNode, index: number): Promise<Uint8Array | null> {
  using source = new BlockSource(dir)
  const block = await source.read(path, node, index)
  return block === undefined ? null : new Uint8Array(block)
}
