/**
 * What the node knows about bubblewrap (bwrap), the program that creates the sandbox: where it is installed, which
 * options its version has, the arguments for the namespaces, and what its errors mean.
 */

import { execFile } from 'node:child_process'
import { statSync } from 'node:fs'
import { promisify } from 'node:util'
import { findInPath } from '../../base/util/executable.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { findRemedy } from '../errors.ts'
import { adviseOnNamespaces } from './namespace-remedy.ts'
import { CONTRACT_ID, CONTRACT_NAME } from './own-settings.ts'
import type { StartMethod } from './types.ts'

const VERSION_WAIT_MS = 5_000
/** From this version on, --json-status-fd tells whether the program was started. */
const OLDEST: Version = [0, 4]

type Version = [major: number, minor: number]

/** A bubblewrap that is installed. */
export interface BwrapFacts {
  path: string
  version: string
  /** Whether it has --size for a tmpfs, which came with version 0.7. */
  hasSize: boolean
  /** Whether it has --disable-userns, which came with version 0.8. */
  hasDisableUserns: boolean
  /** A set-uid bwrap refuses --disable-userns. */
  isSetuid: boolean
}

const INSTALL_ADVICE =
  'install it with the system\u2019s package manager (Debian, Ubuntu: apt-get install bubblewrap; Fedora: dnf install bubblewrap; Alpine: apk add bubblewrap)'

/**
 * A standing launcher needs these within the sandbox's user namespace. They let it make namespaces and mounts, bring up the
 * loopback, forbid user namespaces and empty the bounding set.
 */
const LAUNCHER_CAPABILITIES = ['CAP_SYS_ADMIN', 'CAP_NET_ADMIN', 'CAP_SYS_RESOURCE', 'CAP_SETPCAP']

/** The bwrap on the search path, or a sentence that says why there is none that can be used. */
export async function findBwrap(searchPath: string): Promise<BwrapFacts | string> {
  const path = findInPath('bwrap', searchPath)
  if (path === null) return `bubblewrap is not installed: ${INSTALL_ADVICE}`
  let text: string
  try {
    text = (await promisify(execFile)(path, ['--version'], { timeout: VERSION_WAIT_MS, env: {} })).stdout
  } catch (error) {
    return `${path} does not run: ${(error as Error).message.split('\n')[0]}`
  }
  const match = /(\d{1,4})\.(\d{1,4})(?:\.\d{1,4})?/.exec(text)
  if (match === null) return `${path} does not report its version`
  const version: Version = [Number(match[1]), Number(match[2])]
  if (!isAtLeast(version, OLDEST)) return `bubblewrap ${match[0]} at ${path} is too old: 0.4 or later is needed`
  return {
    path,
    version: match[0],
    hasSize: isAtLeast(version, [0, 7]),
    hasDisableUserns: isAtLeast(version, [0, 8]),
    isSetuid: (statSync(path).mode & 0o4000) !== 0
  }
}

/**
 * The user inside is unprivileged even if the node runs as root. A program executed by a namespace's root would get all
 * capabilities there, and could remove the mounts that hide the node's files.
 */
export function namespaceArguments(bwrap: BwrapFacts, network: 'none' | 'host', method: StartMethod): string[] {
  const isStanding = method === 'standing'
  return [
    ...['--unshare-user', '--unshare-ipc', '--unshare-pid', '--unshare-uts', '--unshare-cgroup-try'],
    ...(network === 'none' ? ['--unshare-net'] : []),
    ...(bwrap.hasDisableUserns && !bwrap.isSetuid && !isStanding ? ['--disable-userns'] : []),
    ...['--uid', String(CONTRACT_ID), '--gid', String(CONTRACT_ID), '--hostname', CONTRACT_NAME],
    ...(process.getuid?.() === 0 ? ['--cap-drop', 'ALL'] : []),
    ...(isStanding ? LAUNCHER_CAPABILITIES.flatMap((name) => ['--cap-add', name]) : []),
    ...(method === 'direct' ? [] : ['--as-pid-1']),
    ...['--die-with-parent', '--new-session']
  ]
}

/** Starts a shell in new namespaces. Returns why that has failed, or null if it has worked or the machine was too busy. */
export async function tryBwrap(bwrap: BwrapFacts, network: 'none' | 'host', mounts: string[]): Promise<string | null> {
  const args = [...namespaceArguments(bwrap, network, 'direct'), ...mounts, '--', '/bin/sh', '-c', ':']
  try {
    await promisify(execFile)(bwrap.path, args, { timeout: VERSION_WAIT_MS, env: {} })
    return null
  } catch (error) {
    const { code, stderr = '' } = error as { code?: unknown; stderr?: string }
    if (typeof code === 'number') return `${bwrap.path}: ${explainFailure(stderr)}`
    return ['ENOENT', 'EACCES'].includes(errorCodeOf(error) ?? '') ? `${bwrap.path} is gone, or cannot be run` : null
  }
}

/** Quotes bwrap's error, and adds advice for known causes. */
export function explainFailure(text: string): string {
  const words = text
    .split('\n')
    .map((line) => /^bwrap: (.{1,300})/.exec(line)?.[1])
    .find((line) => line !== undefined)
  if (words === undefined) return 'bubblewrap started no program, and did not say why'
  const isForbidden = /namespace|uid map|gid map|Operation not permitted|RTM_NEWADDR/.test(words)
  const isFull = words.includes('Resource temporarily unavailable')
  let advice = isForbidden ? adviseOnNamespaces() : null
  if (isFull) advice = findRemedy('EAGAIN')
  return `bubblewrap does not work here (${words})${advice === null ? '' : `: ${advice}`}`
}

function isAtLeast(version: Version, wanted: Version): boolean {
  return version[0] > wanted[0] || (version[0] === wanted[0] && version[1] >= wanted[1])
}
