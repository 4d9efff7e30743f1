/** A test's state lives in memory, and lies in a folder only while the contract runs. So no test has to clean up. */
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Each path's content, or null for a folder. A folder comes before what it holds. */
export type Files = Map<string, Buffer | null>

export function readFiles(folder: string): Files {
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort()
  const read = (path: string) => (statSync(path).isDirectory() ? null : readFileSync(path))
  return new Map(paths.map((path) => [path, read(join(folder, path))]))
}

export interface Place {
  /** The contract's file. */
  path: string
  bin: string
}

let queue: Promise<unknown> = Promise.resolve()

/** A process has one current folder, so the work of all networks takes turns. */
export function inTurn<Value>(work: () => Promise<Value>): Promise<Value> {
  const result = queue.then(work)
  queue = result.catch(() => {})
  return result
}

/** Runs `work` in the first of `count` folders that look like a node's. */
export async function inFolders<Value>(
  { path, bin }: Place,
  state: Files,
  count: number,
  work: (folders: string[]) => Promise<Value>
): Promise<Value> {
  const [cwd, argv] = [process.cwd(), process.argv]
  const root = mkdtempSync(join(tmpdir(), 'hp-test-'))
  try {
    const folders = Array.from({ length: count }, (_, index) => join(root, `${index}`))
    for (const folder of folders) {
      mkdirSync(join(folder, 'state'), { recursive: true })
      symlinkSync(bin, join(folder, 'bin'))
      for (const [name, content] of state) {
        if (content === null) mkdirSync(join(folder, 'state', name))
        else writeFileSync(join(folder, 'state', name), content)
      }
    }
    process.chdir(folders[0] as string)
    // The library looks for better-sqlite3 beside the program.
    process.argv = [process.execPath, path]
    return await work(folders)
  } finally {
    process.argv = argv
    process.chdir(cwd)
    rmSync(root, { recursive: true, force: true })
  }
}
