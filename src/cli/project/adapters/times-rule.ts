/**
 * Lets a deploy begin the agreed times of a program's files, unless that could split the validators. Without the agreed
 * world, a timer's save gets another time on each node, although its content is the same.
 *
 * The decision becomes part of the program, so that every node and every replay follows it.
 */
import { join } from 'node:path'
import { wantsTimes } from '../../../adapters/options.js'
import { TIMES_FILE } from '../../../base/model/times-file.js'
import { WIRE } from '../../../base/model/wire.js'
import { statOrNull } from '../../../base/util/files.js'
import { CliError } from '../../errors.js'
import type { Rule } from './rule.js'

export const beginTimes: Rule = async (now, { old, dir, wireVersion, lacksWorld }) => {
  if (now.options.times === true && wireVersion < WIRE.fileTimes)
    throw new CliError('"times": true needs release 0.9 on all validators: upgrade them first')
  if (wantsTimes(now.name, now.options) !== undefined) return {}
  // An operator who deploys the same project after the quorum must get the same hash.
  if (old?.options.times !== true) {
    if ((await statOrNull(join(dir, 'state', TIMES_FILE))) !== null) return {}
    const keepsNone = "the program's files keep no modification times"
    if (wireVersion < WIRE.fileTimes) return { notes: [`${keepsNone}: upgrade all validators, and deploy again`] }
    if (lacksWorld)
      return {
        notes: [
          `${keepsNone}, because a validator is not connected or lacks the agreed world: once all have it, deploy again`
        ]
      }
  }
  return { options: { times: true } }
}
