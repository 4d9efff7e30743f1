/**
 * Loads the bundled program with V8's code cache, because compiling it takes a third of a node's startup.
 *
 * The cache is a file beside the bundle, or in the user's cache folder if that place is read-only. V8 compiles lazily,
 * so one process fills only a part of the cache. Each of the first few processes saves it again with its own part
 * added; the number of saves is the cache's "generation".
 *
 * The cache is executed as code. It is therefore used only if its digest matches this source and this build of Node.js,
 * and in the user's folder only if nobody else can write there. Any failure falls back to compiling.
 */
import crypto from 'node:crypto'
import fs from 'node:fs'
import nodeModule from 'node:module'
import os from 'node:os'
import path from 'node:path'
import v8 from 'node:v8'
import vm from 'node:vm'

const DIGEST_BYTES = 32
/** One process runs only a part of the program. This many processes in a row add their part to the cache. */
const GENERATIONS = 6
/** Each build of Node.js and each set of flags leaves its own caches. A folder keeps the newest. */
const CACHES_MAX = 8

/** A loaded script, whose compiled code can be saved for later processes. */
interface Compiled {
  /** True if the compiled code came from a cache file. */
  isKept: boolean
  /** Enough processes have added to the file, so `keep` would gain little. */
  isComplete: boolean
  run(): void
  /** Saves the code compiled so far, unless another process has saved a cache meanwhile or no folder is writable. */
  keep(): void
}

function sha256(...parts: (Buffer | string)[]): Buffer {
  return parts.reduce((hash, part) => hash.update(part), crypto.createHash('sha256')).digest()
}

/** The cache is executed, so no other user may be able to write into its folder. */
function isOwn(folder: string): boolean {
  const { uid, mode } = fs.lstatSync(folder)
  return uid === process.getuid?.() && (mode & 0o022) === 0
}

/**
 * Names the cache for this build of Node.js and its flags. V8's own tag is not enough: releases of Node.js that patch V8
 * share a tag, accept each other's code, and crash on it. Builds of one release differ in their program file.
 */
export function nameOf(kind: string): string {
  const program = attempt(() => fs.statSync(process.execPath))
  // Archives and container images keep only whole seconds.
  const build = [process.execPath, program?.size, Math.floor((program?.mtimeMs ?? 0) / 1000)]
  const runtime = [process.versions, process.platform, process.arch, build, v8.cachedDataVersionTag()]
  return `main.compiled-${kind}-${sha256(JSON.stringify(runtime)).toString('hex', 0, 8)}`
}

/** Changes when a file is replaced. A comparison with the clock would spare a bad cache that is dated in the future. */
function stampOf(file: string): string | undefined {
  const stats = attempt(() => fs.lstatSync(file, { throwIfNoEntry: false }))
  return stats && `${stats.ino} ${stats.mtimeMs}`
}

/** A cache file holds a digest, V8's data, and the generation in one byte. This returns the last two. */
function read(file: string, key: Buffer): Buffer | undefined {
  // Reading a named pipe would wait for ever.
  if (!fs.statSync(file).isFile()) return undefined
  const bytes = fs.readFileSync(file)
  const data = bytes.subarray(DIGEST_BYTES)
  return sha256(key, data).equals(bytes.subarray(0, DIGEST_BYTES)) ? data : undefined
}

function generationOf(kept: Buffer | undefined): number {
  return kept?.at(-1) ?? 0
}

function write(target: string, bytes: Buffer): void {
  const draft = `${target}.${process.pid}`
  try {
    fs.writeFileSync(draft, bytes, { flag: 'wx', mode: 0o644 })
    fs.renameSync(draft, target)
  } catch (error) {
    fs.rmSync(draft, { force: true })
    throw error
  }
}

/** Spares the cache that was just written, whatever the dates of the others. */
function evictOldest(folder: string, newest: string): void {
  const files = fs
    .readdirSync(folder)
    .flatMap((name) => (name.startsWith('main.compiled') && name !== newest ? path.join(folder, name) : []))
  files.sort((a, b) => fs.lstatSync(b).mtimeMs - fs.lstatSync(a).mtimeMs)
  for (const file of files.slice(CACHES_MAX - 1)) fs.rmSync(file)
}

/** Returns undefined if `work` fails, as it does in a folder that is missing, protected or full. */
function attempt<T>(work: () => T): T | undefined {
  try {
    return work()
  } catch {
    return undefined
  }
}

/** Null for a user who has no home: without HOME, and not known to the system. */
function findOwnFolder(): string | null {
  return attempt(() => path.join(process.env.XDG_CACHE_HOME || path.join(os.homedir(), '.cache'), 'hp-p2p')) ?? null
}

/**
 * @param file a script that is one function, of what CommonJS gives a module. It cannot use `import()`, for
 * which a script has no loader.
 * @param kind names the cache. A short command would lose time by loading all that a node has compiled.
 * @param ownFolder of the user, for a program that is installed where its user may not write
 */
export function load(file: string, kind: string, ownFolder = findOwnFolder()): Compiled {
  const source = fs.readFileSync(file)
  const name = nameOf(kind)
  // V8 itself checks only the length of the source.
  const key = sha256(`${name} `, source)
  const beside = path.dirname(file)
  const folders = ownFolder === null ? [beside] : [beside, ownFolder]
  const isSafe = (folder: string): boolean => folder === beside || isOwn(folder)
  const stamps = new Map(folders.map((folder) => [folder, stampOf(path.join(folder, name))]))
  // A protected folder beside the program may hold an earlier generation than the user's folder.
  const [kept] = folders
    .flatMap((folder) => attempt(() => (isSafe(folder) ? read(path.join(folder, name), key) : undefined)) ?? [])
    .sort((a, b) => generationOf(b) - generationOf(a))
  const script = new vm.Script(source.toString('latin1'), {
    filename: file,
    ...(kept === undefined ? {} : { cachedData: kept.subarray(0, -1) })
  })
  const generation = script.cachedDataRejected === false ? generationOf(kept) : 0
  return {
    isKept: generation > 0,
    isComplete: generation >= GENERATIONS,
    run: () => {
      const module = { exports: {} }
      script.runInThisContext()(module.exports, nodeModule.createRequire(file), module, file, beside)
    },
    keep: () => {
      let bytes: Buffer | undefined
      const keepIn = (folder: string): boolean => {
        if (folder === ownFolder) fs.mkdirSync(folder, { recursive: true, mode: 0o700 })
        if (!isSafe(folder)) return false
        const target = path.join(folder, name)
        const stamp = stampOf(target)
        if (stamp !== undefined && stamp !== stamps.get(folder)) return true
        // Serializing is slow, and is skipped where its result could not be stored.
        fs.accessSync(folder, fs.constants.W_OK)
        if (bytes === undefined) {
          const parts = [script.createCachedData(), Buffer.of(generation + 1)]
          bytes = Buffer.concat([sha256(key, ...parts), ...parts])
        }
        write(target, bytes)
        attempt(() => evictOldest(folder, name))
        return true
      }
      folders.some((folder) => attempt(() => keepIn(folder)))
    }
  }
}
