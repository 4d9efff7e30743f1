/**
 * Names and lists the checkpoint directories in `hist/checkpoints`. `checkpoints.ts` writes them, and the `replay`
 * command starts from them.
 */

import { join } from 'node:path'
import { listIfThere } from '../../base/util/files.ts'

/** A copy of the state on which ledger `seq` was executed, as an ordinary directory. That ledger's root proves it. */
export interface Checkpoint {
  seq: number
  /** The disk space that it takes. */
  bytes: number
  path: string
}

export const checkpointsDir = (dir: string): string => join(dir, 'hist', 'checkpoints')

/** The directory's name holds its size, so that a node need not measure the files when it starts. */
export function checkpointAt(dir: string, seq: number, bytes: number): Checkpoint {
  return { seq, bytes, path: join(checkpointsDir(dir), `${seq}-${bytes}`) }
}

/** Lists the checkpoints of a node directory, oldest first. Ledger 0 has none: that name is the undo log's. */
export async function listCheckpoints(dir: string): Promise<Checkpoint[]> {
  const names = await listIfThere(checkpointsDir(dir))
  return names
    .flatMap((name) => {
      const match = /^([1-9]\d{0,14})-(\d{1,15})$/.exec(name)
      return match === null ? [] : [checkpointAt(dir, Number(match[1]), Number(match[2]))]
    })
    .sort((a, b) => a.seq - b.seq)
}
