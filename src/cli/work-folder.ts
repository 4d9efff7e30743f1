import { mkdtemp, realpath } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { removeTree } from '../state/disk/files.js'

/** Runs `work` in a temporary folder, and removes whatever a contract has left there. */
export async function inWorkFolder<T>(name: string, work: (folder: string) => Promise<T>): Promise<T> {
  const folder = await realpath(await mkdtemp(join(tmpdir(), `hp-${name}-`)))
  return await work(folder).finally(() => removeTree(folder, folder))
}
