/** Runs the system's programs for `hp-p2p service`, never through a shell. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { stat } from 'node:fs/promises'
import { pipeline } from 'node:stream/promises'
import { asUser, becomeUser, ROOT, type User } from '../../base/system/credentials.ts'
import { nullOn } from '../../base/util/thrown.ts'
import { CliError } from '../errors.ts'

/** The PATH that systemd gives a service. */
export const SYSTEM_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'
const NO_GROUP = 65534
const COMPLAINT_MAX = 1000

export class ToolError extends CliError {
  readonly status: number | null

  constructor(message: string, status: number | null) {
    super(message)
    this.status = status
  }
}

function start([tool = '', ...args]: string[]) {
  const env = { PATH: SYSTEM_PATH, LC_ALL: 'C', HOME: '/nonexistent' }
  return spawn(tool, args, { cwd: '/', env })
}

async function waitForSuccess(child: ChildProcess): Promise<void> {
  let complaint = ''
  child.stderr?.on('data', (chunk: Buffer) => {
    complaint = (complaint + chunk).slice(-COMPLAINT_MAX)
  })
  await once(child, 'close')
  if (child.exitCode === 0) return
  const why = complaint.trim() || (child.signalCode ?? `exit ${child.exitCode}`)
  throw new ToolError(`\`${child.spawnargs.slice(0, 2).join(' ')}\` has failed: ${why}`, child.exitCode)
}

/** Returns the standard output. @throws ToolError */
export async function runTool(...command: string[]): Promise<string> {
  const child = start(command)
  child.stdin.end()
  const [chunks] = await Promise.all([child.stdout.toArray(), waitForSuccess(child)])
  return Buffer.concat(chunks).toString().trim()
}

export interface Account extends User {
  home: string
}

/** Looks a user up by name or number. Returns null if there is none. */
export async function findAccount(key: string | number): Promise<Account | null> {
  try {
    const [name = '', , uid, gid, , home = '/'] = (await runTool('getent', 'passwd', String(key))).split(':')
    const groups = (await runTool('id', '-G', '--', name)).split(' ').map(Number)
    return { uid: Number(uid), gid: Number(gid), groups, home }
  } catch (error) {
    if (error instanceof ToolError && error.status === 2) return null
    throw error
  }
}

/** A user may have no account, as in a container, and a system may have no `getent`. */
export async function accountOf(uid: number): Promise<Account> {
  const account = await findAccount(uid).catch(nullOn('ENOENT'))
  return account ?? { uid, gid: uid === 0 ? 0 : NO_GROUP, home: '/nonexistent' }
}

/** A file's group may be root's, so the group comes from its owner's account. */
export async function findOwner(path: string): Promise<Account> {
  return await accountOf((await stat(path)).uid)
}

export interface OwnedFolder {
  path: string
  owner: User
}

/**
 * Copies a folder's content into an existing folder, with modes, times and links. Each side runs as its owner, so that
 * no link on either side can reach what its owner could not.
 */
export function copyBetweenUsers(from: OwnedFolder, to: OwnedFolder, leftOut: string[] = []): Promise<void> {
  return asUser(ROOT, async () => {
    const excludes = ['--anchored', ...leftOut.map((path) => `--exclude=./${path}`)]
    const at = ({ path }: OwnedFolder) => ['--file=-', '--no-unquote', '--directory', path]
    // The `uid` option of `spawn` would drop the owner's other groups.
    becomeUser(from.owner)
    const reader = start(['tar', '--create', '--format=posix', '--sparse', ...excludes, ...at(from), '.'])
    becomeUser(to.owner)
    const writer = start(['tar', '--extract', '--same-permissions', '--no-same-owner', ...at(to)])
    // The exit codes tell of a broken pipe, with its cause.
    pipeline(reader.stdout, writer.stdin).catch(() => {})
    const ends = await Promise.allSettled([reader, writer].map(waitForSuccess))
    const failures = ends.flatMap((end) => (end.status === 'rejected' ? [(end.reason as Error).message] : []))
    if (failures.length > 0) throw new CliError(`${from.path} could not be copied: ${failures.join('; ')}`)
  })
}
