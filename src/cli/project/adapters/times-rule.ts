/**
 * Lets a deploy begin the agreed times of a program's files, unless that could split the validators. Without the agreed
 * world, a timer's save gets another time on each node, although its content is the same.
 *
 * The decision becomes part of the program, so that every node and every replay follows it.
 */
import { join } from 'node:path'
import { type AdaptedCommand, wantsTimes } from '../../../adapters/options.ts'
import { TIMES_FILE } from '../../../base/model/times-file.ts'
import { statOrNull } from '../../../base/util/files.ts'

/** What a deploy knows of the network, from the node that it asks. */
export interface Network {
  /** That node's bin/ holds the program in force. */
  dir: string
  /** True if a validator lacks the agreed world, or is not connected to tell. */
  lacksWorld: boolean
}

/** `begins` is true if `now` is to get the option `times`. `old` is the command in force, if that has an adapter. */
export async function beginTimes(
  now: AdaptedCommand,
  old: AdaptedCommand | null,
  { dir, lacksWorld }: Network
): Promise<{ begins: boolean; notes: string[] }> {
  if (wantsTimes(now.options) !== undefined) return { begins: false, notes: [] }
  // An operator who deploys the same project after the quorum must get the same hash.
  if (old?.options.times !== true) {
    if ((await statOrNull(join(dir, 'state', TIMES_FILE))) !== null) return { begins: false, notes: [] }
    if (lacksWorld)
      return {
        begins: false,
        notes: [
          "the program's files keep no modification times, because a validator is not connected or lacks the agreed world: once all have it, deploy again"
        ]
      }
  }
  return { begins: true, notes: [] }
}
