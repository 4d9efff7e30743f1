/**
 * The folders that a command gets outside the state, for its cache, its temporary files and its sockets.
 *
 * Invariant: a run finds nothing of an earlier one. Nodes restart their adapters at different times, so a leftover would be
 * there on some nodes only. Many programs ignore TMPDIR, so in a sandbox this holds for all of /tmp.
 */
import { spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { dirname } from 'node:path'
import { BYTECODE } from '../data.ts'
import { PYTHON_BYTECODE } from '../http/preloads.ts'
import { IS_SANDBOXED, makePrivateFolder } from '../machine.ts'
import { TMP_PLACE } from '../mirror-code.ts'
import { PREBUILT } from './prebuilt.ts'

export const HAS_HELPERS = IS_SANDBOXED && `write-guard-${process.arch}` in PREBUILT
type Helper = 'entropy' | 'write-guard'

/** Writes one of the adapter's native helpers into a folder that lasts for one run, and returns its path. */
export function writeHelper(name: Helper, folder: string): string {
  const path = `${folder}/${name}`
  fs.writeFileSync(path, PREBUILT[`${name}-${process.arch}`] ?? '', { encoding: 'base64', mode: 0o500 })
  return path
}

const FOLDERS = ['cache', 'tmp', 'runtime']

/** Names are in Latin-1, which keeps those that are not UTF-8. */
const listTmp = (): string[] => (IS_SANDBOXED ? fs.readdirSync('/tmp', 'latin1').map((name) => `/tmp/${name}`) : [])

const isOwn = (path: string): boolean => fs.lstatSync(path, { throwIfNoEntry: false })?.uid === process.getuid?.()

function remove(path: string): void {
  const bytes = Buffer.from(path, 'latin1')
  try {
    fs.rmSync(bytes, { recursive: true, force: true })
  } catch {
    // Caches such as Go's have read-only folders, and a tree may be deeper than a path can be long.
    const script = 'chmod -R u+rwx "$0"; rm -rf "$0"'
    spawnSync('xargs', ['-0', '/bin/sh', '-c', script], { input: bytes })
    if (fs.existsSync(bytes)) throw new Error(`${path} cannot be removed`)
  }
}

export class RunFolders {
  /** The sandbox may have mount points in /tmp. */
  readonly #lasting = new Set([...listTmp(), TMP_PLACE])
  #root: string | undefined

  get root(): string {
    this.#root ??= IS_SANDBOXED ? '/tmp/hp-run' : `${makePrivateFolder()}/run`
    return this.#root
  }

  /** The folders exist during `work`, which must leave no process behind. */
  async lend<Result>(work: () => Promise<Result>): Promise<Result> {
    // Between runs the private folder is empty, and systems remove such folders from /tmp after some days.
    if (!IS_SANDBOXED && !isOwn(dirname(this.root))) this.#root = undefined
    for (const name of ['', ...FOLDERS]) fs.mkdirSync(`${this.root}/${name}`, { mode: 0o700 })
    try {
      return await work()
    } finally {
      if (IS_SANDBOXED) fs.chmodSync('/tmp', 0o755)
      for (const path of IS_SANDBOXED ? listTmp() : [this.root]) if (!this.#lasting.has(path)) remove(path)
    }
  }

  provide(name: Helper): string {
    return writeHelper(name, this.root)
  }

  /** Returns the variables that make Python use the program's bytecode, if it has any. */
  providePython(): Record<string, string> {
    if (!fs.existsSync(`bin/${BYTECODE}`)) return {}
    fs.writeFileSync(`${this.root}/sitecustomize.py`, PYTHON_BYTECODE)
    return { PYTHONPATH: this.root }
  }
}
