/**
 * The checks of `hp-p2p doctor` on the node's directory: the vote journal, hp.cfg and its permissions, leftovers of
 * repairs, the state's owner, and symbolic links. They apply to running and stopped nodes alike.
 */

import { constants, statSync } from 'node:fs'
import { access, readdir, readlink, stat } from 'node:fs/promises'
import { join, relative } from 'node:path'
import type { Hash, PublicKey } from '../../base/model/index.ts'
import { listIfThere, statOrNull } from '../../base/util/files.ts'
import { formatBytes, formatCount } from '../../base/util/format.ts'
import { SET_ASIDE_FOLDER } from '../../base/util/set-aside.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { errorCodeOf, messageOf } from '../../base/util/thrown.ts'
import {
  ConfigError,
  contractPaths,
  loadConfig,
  type NodeConfig,
  readSettings,
  variableOf
} from '../../config/index.ts'
import { inspectVotes } from '../../engine/replication/stopped.ts'
import { FILE_SYSTEM_ADVICE, LINKED_STATE } from '../../storage/state/index.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import { adviseOnFiles, check, raise } from './check.ts'

/** Keeps `doctor` quick on a large state. The entries nearest to its top come first. */
const MAX_OWNER_CHECKS = 10_000

/** Checks the journal of this validator's signed messages. */
export async function examineJournal(dir: string, networkId: Hash, key: PublicKey): Promise<DoctorCheck> {
  const name = 'journal'
  try {
    const found = await inspectVotes(dir, networkId, key)
    if ('damage' in found) return raise('journal-damaged', found.damage)
    const { records, bytes } = found
    return check(name, 'ok', `${formatCount(records, 'record')}, ${formatBytes(bytes)}`)
  } catch (error) {
    if (errorCodeOf(error) !== 'ENOENT')
      return raise('journal-damaged', messageOf(error), adviseOnFiles(error, contractPaths(dir).hist))
    const advice =
      'no action is needed: a validator that starts without a journal may abstain for a while, and then votes again'
    return check(name, 'note', 'there is none yet', advice)
  }
}

/** Reports valid but doubtful settings, and names those that do not come from hp.cfg. */
export function examineWarnings({ warnings, overridden }: Pick<NodeConfig, 'warnings' | 'overridden'>): DoctorCheck[] {
  // These have checks of their own.
  const others = warnings.filter((warning) => !/^(others can read|peerport and tcpport are off)/.test(warning))
  const notes = others.map((warning) => raise('config-suspect', warning))
  if (overridden === undefined) return notes
  return [...notes, check('environment', 'ok', `a start is expected to have ${overridden.map(variableOf).join(', ')}`)]
}

/** A running node does not read hp.cfg again, and keeps its old certificate. A mistake in either shows at the next start. */
export async function examineNextStart(dir: string): Promise<DoctorCheck[]> {
  try {
    await loadConfig(dir)
    return []
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    return error.problems.map(({ message }) =>
      raise('config-invalid', `it would fail: ${message}`, null, { name: 'next start' })
    )
  }
}

/** @param shortcomings describes the features of a state that this file system lacks, or is null */
export function examineFileSystem(shortcomings: string | null): DoctorCheck[] {
  return shortcomings === null ? [] : [raise('file-system-unfit', shortcomings, FILE_SYSTEM_ADVICE)]
}

/** Finds a part of the state that another user has taken, as `sudo cp` does. Its hash is right, but writes to it fail. */
export async function examineStateOwner(dir: string): Promise<DoctorCheck[]> {
  const { dir: top, state } = contractPaths(dir)
  const own = process.getuid?.()
  if ((await statOrNull(top))?.uid !== own) return []
  const paths = [state]
  for (const path of paths) {
    const found = await statOrNull(path)
    if (found === null) continue
    if (found.uid !== own && (await access(path, constants.W_OK).catch(errorCodeOf)) === 'EACCES') {
      const cause = `${path} belongs to user ${found.uid}, so the contract cannot write to it on this node`
      const remedy = `\`sudo chown -R ${own} ${shellWord(state)}\``
      return [raise('disk-unwritable', cause, remedy, { name: 'owner', state: 'warning' })]
    }
    if (!found.isDirectory() || paths.length >= MAX_OWNER_CHECKS) continue
    // A running contract may have removed the folder since.
    const entries = await readdir(path, { withFileTypes: true }).catch(() => [])
    for (const entry of entries.slice(0, MAX_OWNER_CHECKS - paths.length))
      if (!entry.isSymbolicLink()) paths.push(join(path, entry.name))
  }
  return []
}

/** Reports the data that repairs have kept. */
export async function examineSetAside(dir: string): Promise<DoctorCheck[]> {
  const folder = join(contractPaths(dir).hist, SET_ASIDE_FOLDER)
  // Another check reports a directory that cannot be read.
  const entries = await listIfThere(folder).catch((): string[] => [])
  // What a person has changed in state/ is no sign of a faulty disk.
  const names = entries.filter((name) => !/^state-(added|edited)-/.test(name))
  if (names.length === 0) return []
  const found = `${folder} holds old data from ${formatCount(names.length, 'repair')}`
  const advice =
    'unless a full disk or a power cut explains it, check the disk for faults; the node does not need the folder, but it may have the only copy of some ledgers'
  return [check('repairs', 'note', found, advice)]
}

/** The start has found the key readable. Unlike `examineSecret`, this needs no more than the file's present mode. */
export function recheckSecret({ dir, warnings }: Pick<NodeConfig, 'dir' | 'warnings'>): DoctorCheck[] {
  const found = warnings.find((warning) => warning.startsWith('others can read'))
  if (found === undefined) return []
  try {
    return (statSync(contractPaths(dir).config).mode & 0o077) === 0 ? [] : [raise('key-exposed', found)]
  } catch {
    // `key-missing` reports that.
    return []
  }
}

/** Checks that only its owner can read the file that holds the secret key. */
export async function examineSecret(dir: string): Promise<DoctorCheck> {
  const { config } = contractPaths(dir)
  // Another check reports settings that do not load.
  const settings = await readSettings(dir).catch(() => null)
  const keyFile = settings?.keyFile
  // A mounted secret belongs to root, and the node reads it through its group.
  if (keyFile !== undefined && ((await stat(keyFile)).mode & 0o007) !== 0)
    return raise('key-exposed', `every user can read ${keyFile}`, 'give it the mode 0400 or 0440')
  if (settings !== null && !('seckey' in settings.file.values))
    return check('secret key', 'ok', `it comes from ${keyFile ?? variableOf('seckey')}`)
  const mode = (await statOrNull(config))?.mode
  if (mode === undefined) return check('secret key', 'note', 'not checked, because hp.cfg cannot be reached')
  if ((mode & 0o077) === 0) return check('secret key', 'ok', 'only its owner can read it')
  return raise('key-exposed', `others can read ${config}`, `\`chmod 600 ${shellWord(config)}\``)
}

/**
 * Reports links in the node directory. The sandbox makes that directory read-only, because a contract could replace
 * them.
 */
export async function examineLinks(dir: string): Promise<DoctorCheck[]> {
  const { dir: top, bin, cfg, hist, log, state } = contractPaths(dir)
  const isLink = async (path: string) => (await readlink(path).catch(() => null)) !== null
  if (await isLink(state))
    return [raise('file-system-unfit', `state ${LINKED_STATE}`, null, { name: 'directory', state: 'problem' })]
  const places = [bin, cfg, hist, log]
  const areLinks = await Promise.all(places.map(isLink))
  const links = places.filter((_, index) => areLinks[index]).map((path) => relative(top, path))
  if (links.length === 0) return []
  const found = `symlinks: ${links.join(', ')}; because of them, a sandboxed contract cannot create files next to state/`
  const hidden = links.includes('bin') ? '; it sees the target of bin only if `sandboxpaths` names that' : ''
  return [
    check(
      'directory',
      'note',
      found + hidden,
      'if the contract needs that, replace the symlinks with mounts (`mount --bind`)'
    )
  ]
}
