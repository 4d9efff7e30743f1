/** Gives a process of root another user's identity, with the environment that this user's programs expect. */
import { accessSync, constants, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { asUser, becomeUser, currentUser } from '../../base/system/credentials.ts'
import { PACKAGE_DIR } from '../../base/util/package.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { makeUniqueDirSync } from '../../base/util/unique-dir.ts'
import { CliError, EXIT } from '../errors.ts'
import type { Account } from '../service/tools.ts'
import { printable, printNote } from '../terminal/output.ts'
import { isSudo } from './owners.ts'

/** These name folders of root's. With pam_tmpdir, even the temporary one is such a folder. */
const FOLDERS = /^(TMPDIR|TMP|TEMP|XDG_\w+_HOME|XDG_RUNTIME_DIR|npm_config_cache)$/

export function mayAccess(path: string, mode: number): boolean {
  try {
    accessSync(path, mode)
    return true
  } catch {
    return false
  }
}

/** Compilers and package managers need a home, and a user of a container or a mounted folder often has none. */
function makeHome(): string {
  const home = makeUniqueDirSync(join(tmpdir(), 'hp-home-'))
  const { uid } = currentUser()
  process.once('exit', () => {
    // Only its owner may delete what builds have left there.
    if (process.getuid?.() !== uid) return
    try {
      rmSync(home, { recursive: true, force: true })
    } catch {
      // Go's cache is read-only. The exit code must stay the command's own.
    }
  })
  return home
}

function fitEnvironment({ home }: Account): void {
  for (const [name, value = ''] of Object.entries(process.env))
    if (FOLDERS.test(name) && !mayAccess(value, constants.W_OK)) delete process.env[name]
  for (const name of ['USER', 'LOGNAME']) delete process.env[name]
  process.env.HOME = home
}

/** Says which part of this installation the present user cannot use, as with nvm below /root. */
function findClosedPart(): string | undefined {
  const user = `user ${process.getuid?.()}`
  if (!mayAccess(process.execPath, constants.X_OK)) return `${user} cannot use ${process.execPath}`
  return mayAccess(join(PACKAGE_DIR, 'package.json'), constants.R_OK) ? undefined : `${user} cannot use ${PACKAGE_DIR}`
}

let hasWarned = false

/**
 * In a container, root is often the only user, and a mounted folder has an owner who could do no work there. Root may
 * then go on itself with a project or a new directory, though never with another user's node, and never under sudo.
 */
export async function mustStayRoot(account: Account): Promise<boolean> {
  if (isSudo() || process.getuid?.() !== 0) return false
  const why = await asUser(account, async () => findClosedPart()).catch(() => 'root cannot change its user here')
  if (why === undefined) return false
  const words = `warning: this command works as root on files of user ${account.uid}, who could use that to gain root privileges, because ${why}`
  if (!hasWarned) printNote(printable(words))
  hasWarned = true
  return true
}

/** Goes on as that user. Root stays the saved user, for the files that the operator names. */
export function become(account: Account, { builds = false } = {}): void {
  try {
    becomeUser(account)
  } catch (error) {
    const remedy = `\`sudo -u '#${account.uid}' hp-p2p ...\``
    throw new CliError(`root cannot switch to user ${account.uid} (${messageOf(error)}): ${remedy}`, EXIT.notReachable)
  }
  fitEnvironment(account)
  const closed = findClosedPart()
  if (closed !== undefined)
    printNote(printable(`note: ${closed}. If this command fails, install that where every user may read it.`))
  if (builds && !mayAccess(account.home, constants.W_OK)) process.env.HOME = makeHome()
}

/** Runs `work` as that user, and returns to the present one. */
export async function asAccount<T>(account: Account, work: () => Promise<T>): Promise<T> {
  const before = { ...process.env }
  try {
    return await asUser(account, () => {
      fitEnvironment(account)
      return work()
    })
  } finally {
    for (const name of Object.keys(process.env)) if (!(name in before)) delete process.env[name]
    Object.assign(process.env, before)
  }
}
