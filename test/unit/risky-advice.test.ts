/**
 * Operators do what a message tells them. This is the list of all messages that name a step which can cost ledgers,
 * state, votes or a key. A new one needs an entry, and a test that it appears only where the step is safe.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { expect, it } from 'vitest'

const RISKY =
  /hp-p2p (forget-votes|recover|restore|rekey)\b|restore a backup|\bmove .{0,25} away|--discard|--reset makes|\b(delete|remove|wipe) (both|hist\/|state\/|the (folder|directory|journal|store|state|ledgers)\b)/i
const COMMENT = /^\s*(\/\/|\/?\*)/

/** The number of such lines in each file, and why they are safe. Names in brackets are the tests that show it. */
const KNOWN: Record<string, [lines: number, why: string]> = {
  'operator/backup/archive.ts': [1, 'names the command that reads a backup; a restore overwrites nothing [backup]'],
  'base/util/storage-format.ts': [1, 'only for a newer format, and into a new directory [storage-format]'],
  'cli/commands/backup.ts': [
    5,
    'help; a spare directory; forget-votes only for a lone validator, if no backup is newer'
  ],
  'cli/commands/directory.ts': [1, 'help'],
  'cli/commands/forget-votes.ts': [1, 'help'],
  'cli/commands/recover.ts': [6, 'help, and the next steps of a recovery that the operator has begun [lost-quorum]'],
  'cli/operator/new-key.ts': [1, 'only if the quorum needs a key that is gone [new-key]'],
  'cli/operator/recovery-option.ts': [1, 'says where a hash comes from'],
  'cli/project/dev-network.ts': [2, 'concerns only the trial network of `dev`'],
  'cli/service/move.ts': [1, 'moves a folder that is in the way as a whole, which loses nothing'],
  'config/keys.ts': [1, 'says where a hash comes from'],
  'config/read.ts': [3, 'only for a missing key or an empty hp.cfg, after the advice to put it back [load]'],
  'consensus/abstention.ts': [1, 'only for a lone validator that awaits no other node [after-restore]'],
  'consensus/invariants.ts': [1, 'warns against the step'],
  'storage/ledger/recovery.ts': [1, 'accepting a recovery removes nothing [recover]'],
  'network/peers/duplicate-keys.ts': [1, 'only while a second node has the key [duplicate-keys]'],
  'operator/diagnosis/absentees.ts': [4, 'only for a halt that no other node can end [absentees, refusals]'],
  'operator/diagnosis/backups.ts': [1, 'deletes only the record of copies, which the next copy makes anew [encrypted]'],
  'operator/diagnosis/state.ts': [1, 'only without the agreed state, after any lossless remedy [state-scrub]'],
  'operator/offline/forget-votes.ts': [1, 'only after a recovery, and only without a journal [recover]'],
  'engine/replication/recovery/last-votes.ts': [1, 'only for a damaged journal, which is set aside [recover]'],
  'operator/offline/recover.ts': [1, 'accepting a recovery removes nothing [recover]'],
  'operator/offline/recovery-plan.ts': [2, 'only if no survivor has what the journal shows [recover]'],
  'operator/diagnosis/catalogue.ts': [
    2,
    'moves only evidence [evidence]; restores only after a loss, and keeps the directory [cleanups]'
  ],
  'engine/replication/driver/evidence-store.ts': [1, 'moves only evidence, which the node does not need [evidence]'],
  'engine/replication/driver/journal-format.ts': [
    3,
    'only for a journal that the node cannot use [journal, rekey, cleanups]'
  ],
  'engine/replication/driver/journaled.ts': [1, 'only for a damaged journal; the validator then abstains [journaled]'],
  'storage/state/snapshot/outside-changes.ts': [1, 'moves only an entry that the agreed state lacks, or has a copy of'],
  'engine/peers/gap.ts': [2, 'discards only abandoned ledgers, after a backup [recover]'],
  'engine/replication/recovery/recoveries.ts': [1, 'accepting a recovery removes nothing [recover]'],
  'users/hotpocket/self-signed.ts': [1, 'only for an unusable certificate that the node has made [hotpocket]']
}

it('no message advises a risky step without a known reason', () => {
  const found = readdirSync('src', { recursive: true, encoding: 'utf8' })
    .filter((path) => /\.tsx?$/.test(path))
    .flatMap((path) => {
      const lines = readFileSync(`src/${path}`, 'utf8').split('\n')
      const { length } = lines.filter((line) => !COMMENT.test(line) && RISKY.test(line))
      return length === 0 ? [] : [`${path}: ${length}`]
    })
  expect(found.sort()).toEqual(
    Object.entries(KNOWN)
      .map(([path, [lines]]) => `${path}: ${lines}`)
      .sort()
  )
})
