/**
 * Warns before a deploy whose library would run a migration twice if a merge has moved it. Only a run of the program
 * shows whether one has moved, and a deploy does not run it unasked, since it may reach other services.
 */
import { join } from 'node:path'
import type { Hash } from '../../base/model/index.js'
import { findTexts, listFilesBelow } from '../../base/util/file-texts.js'
import { statOrNull } from '../../base/util/files.js'
import { ProgramStore } from '../../governance/deploy/store.js'
import { printNote } from '../terminal/output.js'

/** Of the libraries that keep checksums, only those that do not look for a moved step have this text. */
const OLD_PROMISE = 'has changed since it ran, and does not run again'

export async function warnOfOldMigrations(dir: string, hash: Hash): Promise<void> {
  if ((await statOrNull(join(dir, 'state/migrations.count'))) === null) return
  for (const file of await listFilesBelow(join(new ProgramStore(dir).rootOf(hash), 'bin'))) {
    if ((await findTexts(file, [OLD_PROMISE])).size === 0) continue
    return printNote(
      "warning: this program's library runs a migration a second time if a merge has put a new step before it. " +
        '`hp-p2p deploy --dry-run` shows that beforehand. To have such a deploy refused, run `hp-p2p init . --libraries` in the project'
    )
  }
}
