/**
 * The storage engine of `ledger.state`: a B-epsilon tree with one small text file for each tree node. Changes are
 * buffered in the inner nodes, and move down in batches. A change thus writes few files whatever the store's size, and
 * a lookup reads one path from the root, on which the entry nearest to the root wins.
 *
 * The files are part of the hashed state. The same changes must therefore give the same bytes on every node, and the
 * constants and splitting rules here are part of the format. Only the root's file is ever overwritten. A deletion is
 * stored as a tombstone, called a "mark", until it reaches a leaf. protocols/key-value.md has the format.
 *
 * A change could wait in a buffer for ever, and the deleted or replaced value would stay below it. Moving each one down
 * at once would rewrite a leaf every time. A change therefore asks for a "purge": a pass over all keys that moves the
 * buffered lines into their leaves. Purges are spaced out, and each execution does a bounded part of one.
 */
import { fs } from './builtins.ts'
import { bisect, bytesOf, keyOfLine, merge } from './lines.ts'
import { listIfThere, readIfThere } from './state-files.ts'

const FORMAT = 'kv1'
/** The store has this format from its first bigint or Buffer on. A library that would alter those does not know it. */
const TYPED_FORMAT = 'kv2'
const BUFFER_BYTES = 65_536
const LEAF_BYTES = 131_072
const FANOUT = 16
/**
 * A tombstone is padded with one tab for this many bytes of the deleted value, so that large deletions fill the buffer
 * and reach the leaves soon.
 */
const BYTES_PER_MARK = 4
/** The least time between the starts of two purges. */
const PURGE_SECONDS = 1800
/** The steps of a purge in one execution. Each rewrites at most the leaves of one inner node. */
const PURGE_STEPS = 4
/** A step ends with the leaf that brings it to this size, since a single value may be much larger than a usual leaf. */
const PURGE_STEP_BYTES = 4 << 20
/** When the next purge may start, whether one is wanted, and the key at which the current one goes on, if any. */
const PURGE_NOTE = /^(\d{1,15}) ([01]) ((?:[^\t\n]*\t)?)\n$/
const CACHE_BYTES = 96 * 1024 * 1024
/** What a line takes in memory beside its text. */
const LINE_OVERHEAD = 48
const LOADS_PER_SWEEP = 32

interface Node {
  /** For each child, its lowest key and the name of its file. A leaf has none. */
  children: string[]
  /** A line that ends with a tab marks a deleted key. */
  lines: string[]
}

const childAt = ({ children }: Node, key: string): number => bisect(children, `${key}~`, 1) - 1
const nameOf = (child: string): string => child.slice(child.indexOf('\t') + 1)

const damaged = (path: string): Error => new Error(`${path} is damaged: it is cut short, or is no file of the store`)

function parse(path: string, text: string): Node {
  const lines = text.slice(0, -1).split('\n')
  const end = 1 + Number(lines[0])
  if (!/^\d+\n/.test(text) || !text.endsWith('\n') || end > lines.length) throw damaged(path)
  return { children: lines.slice(1, end), lines: lines.slice(end) }
}

const format = ({ children, lines }: Node): string => `${[`${children.length}`].concat(children, lines).join('\n')}\n`

/** The lines that belong to each of the children. */
function group(lines: string[], children: string[]): string[][] {
  const cuts = children.map((child, index) => (index === 0 ? 0 : bisect(lines, keyOfLine(child))))
  return cuts.map((cut, index) => lines.slice(cut, cuts[index + 1]))
}

function splitLeaf(lines: string[]): Node[] {
  const total = bytesOf(lines)
  const target = Math.ceil(total / Math.ceil(total / LEAF_BYTES))
  const leaves: Node[] = []
  let bytes = target
  for (const line of lines) {
    // A large value gets a file of its own, so that its neighbours change without it.
    if (bytes >= target || line.length >= LEAF_BYTES) {
      leaves.push({ children: [], lines: [] })
      bytes = 0
    }
    leaves.at(-1)?.lines.push(line)
    bytes += line.length + 1
  }
  return leaves
}

function splitInner({ children, lines }: Node): Node[] {
  const size = Math.ceil(children.length / Math.ceil(children.length / FANOUT))
  const firsts = children.filter((_, index) => index % size === 0)
  return group(lines, firsts).map((own, index) => ({
    children: children.slice(index * size, (index + 1) * size),
    lines: own
  }))
}

export class Tree {
  readonly #dir: string
  readonly #rootPath: string
  /** Only the root's file ever changes, and no name is used twice. So these stay true from ledger to ledger. */
  readonly #cache = new Map<string, { node: Node; bytes: number }>()
  #cachedBytes = 0
  #loads = 0
  #root: Node | undefined
  #nextName = 1
  #format = FORMAT

  constructor(dir = 'state/kv.tree') {
    this.#dir = dir
    this.#rootPath = `${dir}/root`
  }

  /** Another process may have changed the tree. */
  refresh(): void {
    this.#root = undefined
  }

  /** Returns the empty string for a key that is missing. */
  get(key: string): string {
    for (let node = this.#getRoot(); ; node = this.#load(node.children[childAt(node, key)] as string)) {
      const line = node.lines[bisect(node.lines, key)]
      if (line?.startsWith(key)) return line.endsWith('\t') ? '' : line.slice(key.length)
      if (node.children.length === 0) return ''
    }
  }

  /** The lists that may hold keys from `key` on, and the key from which on other lists are needed, if any. */
  listsAt(key: string): { lists: string[][]; end: string | undefined } {
    const lists: string[][] = []
    let end: string | undefined
    for (let node = this.#getRoot(); ;) {
      lists.push(node.lines)
      if (node.children.length === 0) return { lists, end }
      const index = childAt(node, key)
      const next = node.children[index + 1]
      if (next !== undefined) end = keyOfLine(next)
      node = this.#load(node.children[index] as string)
    }
  }

  /**
   * Writes sorted changes to the files, and goes on with a purge. Call it once in each execution.
   *
   * @param now the ledger's time in seconds
   */
  apply(lines: string[], now: number): void {
    const changes = lines.flatMap((line) => (line.endsWith('\t') ? this.#markOf(line) : line))
    if (changes.length > 0) this.#write(changes, [])
    this.#purge(now, changes.length > 0 && this.#getRoot().children.length > 0)
  }

  #purge(now: number, hasChanged: boolean): void {
    const path = `${this.#dir}.purge`
    const stored = readIfThere(path)
    if (stored === null && !hasChanged) return
    const note = PURGE_NOTE.exec(stored ?? '0 0 \n')
    if (note === null) throw damaged(path)
    let [earliest, isWanted, from] = [Number(note[1]), hasChanged || note[2] === '1', note[3] as string]
    if (isWanted && from === '' && now >= earliest) [earliest, isWanted, from] = [now + PURGE_SECONDS, false, '\t']
    for (let step = 0; step < PURGE_STEPS && from !== ''; step++) from = this.#purgeFrom(from)
    const text = `${earliest} ${Number(isWanted)} ${from}\n`
    if (text !== stored) fs.writeFileSync(path, text, 'latin1')
  }

  /** Takes one step of a purge. Returns the key at which it has ended, which is empty after the last. */
  #purgeFrom(from: string): string {
    const lists: string[][] = []
    let [leaves, end] = [[] as string[], '']
    for (let node = this.#getRoot(); node.children.length > 0; node = this.#load(leaves[0] as string)) {
      if (leaves[1] !== undefined) end = keyOfLine(leaves[1])
      lists.push(node.lines)
      leaves = node.children.slice(childAt(node, from))
    }
    let bytes = 0
    for (const leaf of leaves) {
      if (bytes >= PURGE_STEP_BYTES) {
        end = keyOfLine(leaf)
        break
      }
      bytes += fs.statSync(`${this.#dir}/${nameOf(leaf)}`).size
    }
    const due = lists.flatMap((lines) => lines.slice(bisect(lines, from), end === '' ? undefined : bisect(lines, end)))
    if (due.length > 0) this.#write([], due.sort())
    return end
  }

  #write(changes: string[], due: string[]): void {
    fs.mkdirSync(this.#dir, { recursive: true })
    let nodes = this.#update(this.#getRoot(), changes, due)
    while (nodes.length > 1) nodes = splitInner({ children: this.#store(nodes, '\t'), lines: [] })
    this.#root = nodes[0] ?? { children: [], lines: [] }
    if (changes.some((line) => line.includes('\r'))) this.#format = TYPED_FORMAT
    const text = `${this.#format} ${this.#nextName}\n${format(this.#root)}`
    // ext4 writes a file to the disk immediately if it was truncated to zero, so the old text is overwritten instead.
    const fd = fs.openSync(this.#rootPath, fs.constants.O_WRONLY | fs.constants.O_CREAT, 0o644)
    fs.writeFileSync(fd, text, 'latin1')
    fs.ftruncateSync(fd, text.length)
    fs.closeSync(fd)
  }

  /** Returns the tombstone for a key, or nothing if the key is missing. */
  #markOf(key: string): string[] {
    const bytes = this.get(key).length
    return bytes === 0 ? [] : [key + '\t'.repeat(Math.min(Math.floor(bytes / BYTES_PER_MARK), BUFFER_BYTES))]
  }

  /**
   * Returns the nodes that take the place of `node`.
   *
   * @param due sorted lines whose keys must reach their leaves
   */
  #update(node: Node, changes: string[], due: string[]): Node[] {
    let { children } = node
    let lines = merge(node.lines, changes)
    let excess = bytesOf(lines) - BUFFER_BYTES
    if (children.length > 0 && (excess > 0 || due.length > 0)) {
      const dueOf = group(due, children)
      const parts = group(lines, children).map((own, index) => ({
        children: children.slice(index, index + 1),
        lines: own,
        due: dueOf[index] as string[],
        bytes: bytesOf(own)
      }))
      for (const part of [...parts].sort((a, b) => b.bytes - a.bytes)) {
        if (excess <= 0 && part.due.length === 0) continue
        const child = part.children[0] as string
        const nodes = this.#update(this.#load(child), part.lines, part.due)
        this.#forget(nameOf(child))
        fs.unlinkSync(`${this.#dir}/${nameOf(child)}`)
        part.children = this.#store(nodes, keyOfLine(child))
        part.lines = []
        excess -= part.bytes
      }
      children = parts.flatMap((part) => part.children)
      lines = ([] as string[]).concat(...parts.map((part) => part.lines))
    }
    if (children.length > 0) return splitInner({ children, lines })
    return splitLeaf(lines.filter((line) => !line.endsWith('\t')))
  }

  /** Writes new files, and returns their lines for the parent. The first one begins at `start`. */
  #store(nodes: Node[], start: string): string[] {
    return nodes.map((node, index) => {
      const name = `${this.#nextName++}`
      const text = format(node)
      fs.writeFileSync(`${this.#dir}/${name}`, text, 'latin1')
      this.#remember(name, node, text.length)
      return (index === 0 ? start : keyOfLine((node.children[0] ?? node.lines[0]) as string)) + name
    })
  }

  #getRoot(): Node {
    if (this.#root !== undefined) return this.#root
    const stored = readIfThere(this.#rootPath)
    if (stored === null && listIfThere(this.#dir).some((name) => /^\d+$/.test(name)))
      throw new Error(`${this.#rootPath} is missing, although the store has other files`)
    const text = stored ?? `${FORMAT} 1\n0\n`
    const [head = ''] = text.split('\n', 1)
    if (!/^kv\d+ /.test(head)) throw damaged(this.#rootPath)
    this.#format = head.slice(0, head.indexOf(' '))
    if (this.#format !== FORMAT && this.#format !== TYPED_FORMAT)
      throw new Error(`${this.#rootPath} has a later format: use a newer library`)
    if (!/^kv\d+ \d+$/.test(head)) throw damaged(this.#rootPath)
    this.#nextName = Number(head.slice(FORMAT.length))
    this.#root = parse(this.#rootPath, text.slice(head.length + 1))
    return this.#root
  }

  #load(child: string): Node {
    const name = nameOf(child)
    const cached = this.#cache.get(name)
    if (cached !== undefined) return cached.node
    if (!/^\d+$/.test(name)) throw damaged(this.#dir)
    // A process that only reads is not told which files the ledgers have replaced.
    if (++this.#loads % LOADS_PER_SWEEP === 0) {
      for (const old of this.#cache.keys()) if (!fs.existsSync(`${this.#dir}/${old}`)) this.#forget(old)
    }
    const text = fs.readFileSync(`${this.#dir}/${name}`, 'latin1')
    const node = parse(`${this.#dir}/${name}`, text)
    this.#remember(name, node, text.length)
    return node
  }

  #remember(name: string, node: Node, textBytes: number): void {
    const bytes = textBytes + LINE_OVERHEAD * node.lines.length
    for (const oldest of this.#cache.keys()) {
      if (this.#cachedBytes + bytes <= CACHE_BYTES) break
      this.#forget(oldest)
    }
    this.#cache.set(name, { node, bytes })
    this.#cachedBytes += bytes
  }

  #forget(name: string): void {
    this.#cachedBytes -= this.#cache.get(name)?.bytes ?? 0
    this.#cache.delete(name)
  }
}
