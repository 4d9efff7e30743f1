/**
 * Notices that a request writes into `state/` without the library, so that its refusal can be undone (rerun.ts).
 *
 * A scan of the folder could not tell one request's writes from another's, and would cost every refusal its time. So
 * the calls of `node:fs` that name a path are wrapped, and so is the start of a child process. They work as before.
 *
 * A call that might write counts, since a needless rerun costs only time. But the usual ways to find out that a name is
 * taken or missing do not count, because an ordinary refusal follows them. It also follows the reading of a file that was
 * opened for an update, so that file is compared with what it was.
 *
 * A restarted program opens a file that a running one still holds. Both must notice a write to it, or their states differ.
 */
import { fs, loadBuiltin } from './builtins.ts'
import { isThere } from './state-files.ts'

/** The library undoes these entries of the state itself. */
const STORES =
  /^(kv|kv\.tree|hp-files|hp-jobs|db\.sqlite(-wal|-shm|-journal)?|migrations\.(count|sums|tokens|fingerprints|earlier))(\/|$)/

/** A copy of a larger file would slow down the requests that succeed. */
const COMPARED_BYTES_MAX = 2 ** 20

/** When a call changes its path. */
type Condition = 'always' | 'if it exists' | 'if it is missing' | 'if it is written' | 'never'
type Change = [path: unknown, Condition]

function conditionOfOpen(flags: unknown): Condition {
  if (typeof flags === 'string') {
    if (flags.includes('x')) return 'if it is missing'
    if (/[wa]/.test(flags)) return 'always'
    return flags.includes('+') ? 'if it is written' : 'never'
  }
  if (typeof flags !== 'number') return 'never'
  const { O_CREAT, O_EXCL, O_RDWR, O_TRUNC, O_WRONLY } = fs.constants
  if (flags & O_CREAT) return flags & O_EXCL ? 'if it is missing' : 'always'
  if (flags & (O_WRONLY | O_TRUNC)) return 'if it exists'
  return flags & O_RDWR ? 'if it is written' : 'never'
}

const write = ([path, , options]: unknown[]): Change[] => [[path, conditionOfOpen(Object(options).flag ?? 'w')]]
const alter = ([path]: unknown[]): Change[] => [[path, 'if it exists']]
const create = ([path]: unknown[]): Change[] => [[path, 'always']]
const copy = ([, target]: unknown[]): Change[] => [[target, 'always']]
const link = ([, target]: unknown[]): Change[] => [[target, 'if it is missing']]

/** Each exists with a callback, with `Sync` and in `fs.promises`. Streams call `open`. */
const CALLS: Record<string, (args: unknown[]) => Change[]> = {
  open: ([path, flags]) => [[path, conditionOfOpen(flags)]],
  writeFile: write,
  appendFile: write,
  truncate: alter,
  chmod: alter,
  unlink: alter,
  rm: alter,
  rmdir: alter,
  mkdir: ([path]) => [[path, 'if it is missing']],
  mkdtemp: create,
  mkdtempDisposable: create,
  copyFile: copy,
  cp: copy,
  link,
  symlink: link,
  rename: (args) => (exists(args[0]) ? [...alter(args), ...copy(args)] : [])
}

const exists = (path: unknown): boolean => fs.existsSync(path as string)

function absolutePathOf(path: unknown): string | undefined {
  if (path instanceof URL && path.protocol === 'file:') return loadBuiltin('node:url').fileURLToPath(path)
  if (typeof path !== 'string' && !(path instanceof Uint8Array)) return undefined
  return loadBuiltin('node:path').resolve(Buffer.from(path).toString())
}

/** Returns the absolute path, if it names an entry of the state that is the program's own. */
function ownPathOf(given: unknown, state: string): string | undefined {
  const path = absolutePathOf(given)
  if (path === undefined || !`${path}/`.startsWith(state)) return undefined
  return STORES.test(path.slice(state.length)) ? undefined : path
}

/** Returns null for a missing file. The watch must not fail a call that has an error of its own. */
function orNull<Value>(look: () => Value): Value | null {
  try {
    return look()
  } catch {
    return null
  }
}

/** Changes with each append, and with any other write unless it comes in the same tick of a coarse clock as the last. */
function stampOf(path: string): string | null {
  const stats = orNull(() => fs.statSync(path, { bigint: true }))
  return stats && `${stats.size} ${stats.ctimeNs}`
}

function contentOf(path: string): string | null {
  return orNull(() => {
    const { mode, size } = fs.statSync(path)
    return size > COMPARED_BYTES_MAX ? null : `${mode} ${fs.readFileSync(path, 'latin1')}`
  })
}

/** The program's own files that it has opened for writing, in a request or not, and may still hold. */
const held = new Set<string>()

function noteOpen([given, flags]: unknown[]): void {
  if (conditionOfOpen(flags) === 'never') return
  const path = ownPathOf(given, `${process.cwd()}/state/`)
  if (path !== undefined) held.add(path)
}

function forgetClosed(): void {
  if (held.size === 0) return
  const inodes = new Set(fs.readdirSync('/dev/fd').map((fd) => orNull(() => fs.fstatSync(Number(fd)).ino)))
  for (const path of held) if (!inodes.has(orNull(() => fs.statSync(path).ino) ?? -1)) held.delete(path)
}

/** The test harness runs several validators in one process. */
const watching = new Set<OwnWrites>()

/** Watches the requests of one execution. */
export class OwnWrites {
  readonly #state = `${process.cwd()}/state/`
  #hasWritten = false
  #hasStartedChild = false
  /** Of the files that were open when the request began. */
  readonly #stamps = new Map<string, string | null>()
  /** Of the files that the request has opened for an update. */
  readonly #contents = new Map<string, string>()

  /** @param isResident any other program has descriptors for each user, too many to look through for each request */
  beginRequest(isResident: boolean): void {
    this.#hasWritten = false
    this.#hasStartedChild = false
    this.#stamps.clear()
    this.#contents.clear()
    if (isResident) forgetClosed()
    else held.clear()
    for (const path of held) if (path.startsWith(this.#state)) this.#stamps.set(path, stampOf(path))
    watching.add(this)
  }

  /** Returns false if the request was not watched. */
  endRequest(): boolean {
    return watching.delete(this)
  }

  /** Whether the last request may have changed a file of the program's own. */
  get haveHappened(): boolean {
    if (this.#hasWritten || (this.#hasStartedChild && this.#hasOwnFiles())) return true
    if ([...this.#stamps].some(([path, stamp]) => stampOf(path) !== stamp)) return true
    return [...this.#contents].some(([path, content]) => contentOf(path) !== content)
  }

  noteChange([given, condition]: Change): void {
    if (this.#hasWritten || condition === 'never') return
    const path = ownPathOf(given, this.#state)
    if (path === undefined) return
    const content = condition === 'if it is written' ? (this.#contents.get(path) ?? contentOf(path)) : null
    if (content !== null) this.#contents.set(path, content)
    else this.#hasWritten = condition === 'always' || exists(path) === (condition !== 'if it is missing')
  }

  /** Nobody sees what a child writes. It may also delete the last file, so the folder is listed before and after it. */
  noteChild(): void {
    this.#hasStartedChild = true
    this.#hasWritten ||= this.#hasOwnFiles()
  }

  #hasOwnFiles(): boolean {
    return isThere(this.#state) && fs.readdirSync(this.#state).some((name) => !STORES.test(name))
  }
}

type Note = (watcher: OwnWrites, args: unknown[], self: unknown) => void

function wrap(owner: object, name: string, note: Note): void {
  const original: unknown = Reflect.get(owner, name)
  if (typeof original !== 'function') return
  const apply = (target: () => unknown, self: unknown, args: unknown[]): unknown => {
    // Streams use the `open` with a callback. They write in the background, so chance would decide which request is blamed.
    if (name === 'openSync' || (name === 'open' && owner === fs.promises)) noteOpen(args)
    for (const watcher of watching) note(watcher, args, self)
    return Reflect.apply(target, self, args)
  }
  Reflect.set(owner, name, new Proxy(original, { apply }))
}

let areWrapped = false

export function wrapWritingCalls(): void {
  if (areWrapped) return
  areWrapped = true
  for (const [name, changesOf] of Object.entries(CALLS)) {
    const note = (watcher: OwnWrites, args: unknown[]): void => {
      for (const change of changesOf(args)) watcher.noteChange(change)
    }
    wrap(fs, name, note)
    wrap(fs, `${name}Sync`, note)
    wrap(fs.promises, name, note)
  }
  wrap(fs.WriteStream.prototype, 'write', (watcher, _, stream) => watcher.noteChange([Object(stream).path, 'always']))
  const children = loadBuiltin('node:child_process')
  const noteChild = (watcher: OwnWrites): void => watcher.noteChild()
  wrap(children.ChildProcess.prototype, 'spawn', noteChild)
  for (const name of ['spawnSync', 'execSync', 'execFileSync']) wrap(children, name, noteChild)
  loadBuiltin('node:module').syncBuiltinESMExports()
}
