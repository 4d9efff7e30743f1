import fs from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { type Logger, pino } from 'pino'
import { makeUniqueDirSync } from '../../../../src/base/util/unique-dir.ts'
import { hasTrueTimes } from '../../../../src/storage/state/scan/file-times.ts'
import type { StateStoreOptions } from '../../../../src/storage/state/store.ts'
import { StateStore } from '../../../../src/storage/state/store.ts'
import { blockHash, blockLength, type FileNode, findNode } from '../../../../src/storage/state/tree/tree.ts'

export const log: Logger = pino({ level: 'silent' })

/** A directory in memory; undefined where there is none. */
export const MEMORY_DIR: string | undefined =
  fs.existsSync('/dev/shm') && !hasTrueTimes('/dev/shm') ? '/dev/shm' : undefined
/** For tests that need a file system whose times count. */
export const DISK_DIR: string = hasTrueTimes(tmpdir()) ? tmpdir() : '/var/tmp'

export { quickDir } from '../../../helpers/quick-dir.ts'

export class Sandbox {
  readonly dir: string
  readonly stateDir: string
  readonly metaDir: string
  readonly #stores: StateStore[] = []

  constructor(base = tmpdir()) {
    this.dir = makeUniqueDirSync(path.join(base, 'hp-state-'))
    this.stateDir = path.join(this.dir, 'state')
    this.metaDir = path.join(this.dir, 'hist')
  }

  async open(extra: Partial<StateStoreOptions> = {}): Promise<StateStore> {
    const store = await StateStore.open({ stateDir: this.stateDir, metaDir: this.metaDir, log, ...extra })
    this.#stores.push(store)
    return store
  }

  path(relative: string): string {
    return path.join(this.stateDir, relative)
  }

  write(relative: string, content: string | Uint8Array, mode = 0o644): void {
    fs.mkdirSync(path.dirname(this.path(relative)), { recursive: true })
    fs.writeFileSync(this.path(relative), content)
    fs.chmodSync(this.path(relative), mode)
  }

  read(relative: string): string {
    return fs.readFileSync(this.path(relative), 'utf8')
  }

  async destroy(): Promise<void> {
    for (const store of this.#stores) await store.close()
    fs.rmSync(this.dir, { recursive: true, force: true })
  }
}

/** Path -> what is there, for comparing directories: kind, executable bit and content. */
export function listTree(dir: string, prefix = ''): Record<string, string> {
  const found: Record<string, string> = {}
  for (const name of fs.readdirSync(dir).sort()) {
    const file = path.join(dir, name)
    const stat = fs.lstatSync(file)
    const rel = prefix + name
    if (stat.isSymbolicLink()) found[rel] = `link ${fs.readlinkSync(file)}`
    else if (stat.isDirectory()) Object.assign(found, { [rel]: 'dir' }, listTree(file, `${rel}/`))
    else found[rel] = `file ${stat.mode & 0o100 ? 'x' : '-'} ${fs.readFileSync(file, 'latin1')}`
  }
  return found
}

/** Bytes that differ from block to block and from seed to seed. */
export function makeBytes(size: number, seed: number): Buffer {
  const bytes = Buffer.alloc(size)
  const view = new DataView(bytes.buffer, bytes.byteOffset, size)
  let x = (seed * 2654435761 + 1) | 0
  for (let i = 0; i + 4 <= size; i += 4) {
    x = (Math.imul(x, 1664525) + 1013904223) | 0
    view.setInt32(i, x, true)
  }
  return bytes
}

/** The path at which the libraries keep a part of an upload, or its record. */
export const uploadPath = (id: number, part: number | 'json' = 0): string =>
  `hp-files/00/${id.toString(16).padStart(32, '0')}.${part}`

/** Asks for one block of a file of the committed state, as a peer would. */
export async function readBlock({ reader }: StateStore, file: string, index: number): Promise<Uint8Array | undefined> {
  const node = findNode(reader.tree, file) as FileNode
  const want = { path: file, level: 0, index, hash: blockHash(node, index), bytes: blockLength(node.size, index) }
  return (await reader.readChunks(reader.root, [want]))[0]
}
