/**
 * Notices that a request writes into `state/` without the library, so that its refusal can be undone (rerun.ts).
 *
 * A scan of the folder could not tell one request's writes from another's, and would cost every refusal its time. So
 * the calls of `node:fs` that name a path are wrapped, and so is the start of a child process. They work as before.
 *
 * A call that might write counts, since a needless rerun costs only time. But the usual ways to find out that a name is
 * taken or missing do not count, because an ordinary refusal follows them.
 */
import { fs, loadBuiltin } from './builtins.ts'
import { isThere } from './state-files.ts'

/** The library undoes these entries of the state itself. */
const STORES =
  /^(kv|kv\.tree|hp-files|hp-jobs|db\.sqlite(-wal|-shm|-journal)?|migrations\.(count|sums|tokens|fingerprints|earlier))(\/|$)/

/** When a call changes its path. */
type Condition = 'always' | 'if it exists' | 'if it is missing' | 'never'
type Change = [path: unknown, Condition]

function conditionOfOpen(flags: unknown): Condition {
  if (typeof flags === 'string') {
    if (flags.includes('x')) return 'if it is missing'
    if (/[wa]/.test(flags)) return 'always'
    return flags.includes('+') ? 'if it exists' : 'never'
  }
  if (typeof flags !== 'number') return 'never'
  const { O_CREAT, O_EXCL, O_RDWR, O_TRUNC, O_WRONLY } = fs.constants
  if (flags & O_CREAT) return flags & O_EXCL ? 'if it is missing' : 'always'
  return flags & (O_WRONLY | O_RDWR | O_TRUNC) ? 'if it exists' : 'never'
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

/** The test harness runs several validators in one process. */
const watching = new Set<OwnWrites>()

/** Watches the requests of one execution. */
export class OwnWrites {
  readonly #state = `${process.cwd()}/state/`
  #hasWritten = false
  #hasStartedChild = false

  beginRequest(): void {
    this.#hasWritten = false
    this.#hasStartedChild = false
    watching.add(this)
  }

  /** Returns false if the request was not watched. */
  endRequest(): boolean {
    return watching.delete(this)
  }

  /** Whether the last request may have changed a file of the program's own. */
  get haveHappened(): boolean {
    return this.#hasWritten || (this.#hasStartedChild && this.#hasOwnFiles())
  }

  noteChange([given, condition]: Change): void {
    if (this.#hasWritten || condition === 'never') return
    const path = absolutePathOf(given)
    if (path === undefined || !`${path}/`.startsWith(this.#state) || STORES.test(path.slice(this.#state.length))) return
    this.#hasWritten = condition === 'always' || exists(path) === (condition === 'if it exists')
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

function wrap(owner: object, name: string, note: (watcher: OwnWrites, args: unknown[]) => void): void {
  const original: unknown = Reflect.get(owner, name)
  if (typeof original !== 'function') return
  const apply = (target: () => unknown, self: unknown, args: unknown[]): unknown => {
    for (const watcher of watching) note(watcher, args)
    return Reflect.apply(target, self, args)
  }
  Reflect.set(owner, name, new Proxy(original, { apply }))
}

export function wrapWritingCalls(): void {
  for (const [name, changesOf] of Object.entries(CALLS)) {
    const note = (watcher: OwnWrites, args: unknown[]): void => {
      for (const change of changesOf(args)) watcher.noteChange(change)
    }
    wrap(fs, name, note)
    wrap(fs, `${name}Sync`, note)
    wrap(fs.promises, name, note)
  }
  const children = loadBuiltin('node:child_process')
  const noteChild = (watcher: OwnWrites): void => watcher.noteChild()
  wrap(children.ChildProcess.prototype, 'spawn', noteChild)
  for (const name of ['spawnSync', 'execSync', 'execFileSync']) wrap(children, name, noteChild)
  loadBuiltin('node:module').syncBuiltinESMExports()
}
