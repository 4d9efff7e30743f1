/**
 * The storage engine of `ledger.state`: a B-epsilon tree with one small text file for each tree node. Changes are
 * buffered in the inner nodes, and move down in batches. A ledger thus writes few files whatever the store's size, and
 * a lookup reads one path from the root, on which the entry nearest to the root wins.
 *
 * The files are part of the hashed state. The same changes must therefore give the same bytes on every node, and the
 * constants and splitting rules here are part of the format. Only the root's file is ever overwritten. A deletion is
 * never buffered. Its tombstone goes down to the leaf at once, and replaces every older value of the key on its way, so
 * that no file keeps one. protocols/key-value.md has the format.
 */
import { fs } from './builtins.js'
import { bisect, bytesOf, keyOfLine, merge } from './lines.js'
import { listIfThere, readIfThere } from './state-files.js'

const FORMAT = 'kv1'
/** The store has this format from its first bigint or Buffer on. Older libraries would alter those, and so must refuse it. */
const TYPED_FORMAT = 'kv2'
const BUFFER_BYTES = 65_536
const LEAF_BYTES = 131_072
const FANOUT = 16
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
const isTombstone = (line: string): boolean => line.endsWith('\t')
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
    for (let node = this.#getRoot(); ; ) {
      lists.push(node.lines)
      if (node.children.length === 0) return { lists, end }
      const index = childAt(node, key)
      const next = node.children[index + 1]
      if (next !== undefined) end = keyOfLine(next)
      node = this.#load(node.children[index] as string)
    }
  }

  /** Writes sorted changes to the files. */
  apply(lines: string[]): void {
    const changes = lines.filter((line) => !isTombstone(line) || this.get(line) !== '')
    if (changes.length === 0) return
    fs.mkdirSync(this.#dir, { recursive: true })
    let nodes = this.#update(this.#getRoot(), changes)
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

  /** Returns the nodes that take the place of `node`. */
  #update(node: Node, changes: string[]): Node[] {
    let { children } = node
    let lines = merge(node.lines, changes)
    let excess = bytesOf(lines) - BUFFER_BYTES
    if (children.length > 0 && (excess > 0 || changes.some(isTombstone))) {
      const parts = group(lines, children).map((own, index) => ({
        children: children.slice(index, index + 1),
        lines: own,
        bytes: bytesOf(own)
      }))
      for (const part of [...parts].sort((a, b) => b.bytes - a.bytes)) {
        if (excess <= 0 && !part.lines.some(isTombstone)) continue
        const child = part.children[0] as string
        const nodes = this.#update(this.#load(child), part.lines)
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
    return splitLeaf(lines.filter((line) => !isTombstone(line)))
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
