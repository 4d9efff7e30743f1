import { rmSync } from 'node:fs'
import { realpath } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { removeTree } from '../base/util/remove-tree.ts'
import { makeUniqueDir } from '../base/util/unique-dir.ts'

/** Runs `work` in a temporary folder, and removes whatever a contract has left there. */
export async function inWorkFolder<T>(name: string, work: (folder: string) => Promise<T>): Promise<T> {
  return await useAndRemove(await realpath(await makeUniqueDir(join(tmpdir(), `hp-${name}-`))), work)
}

/** The same for a new folder that the caller has made. */
export async function useAndRemove<T>(folder: string, work: (folder: string) => Promise<T>): Promise<T> {
  // A reader such as `head` ends the command at once, and the users' data must not stay behind.
  const removeAtExit = (): void => {
    try {
      rmSync(folder, { recursive: true, force: true })
    } catch {
      // A contract may have closed a folder. The exit code must stay the command's own.
    }
  }
  process.once('exit', removeAtExit)
  return await work(folder).finally(() => removeTree(folder, folder).finally(() => process.off('exit', removeAtExit)))
}
