/** The host's system folders and the files of /etc that every sandbox mounts read-only. */

import { lstatSync, readdirSync, readlinkSync } from 'node:fs'
import { isWithin } from '../../base/util/is-within.ts'
import { orElse } from '../../base/util/thrown.ts'

/** The folders of programs and libraries. On many systems the others are symlinks into /usr. */
const SYSTEM = ['/usr', '/bin', '/sbin', '/lib', '/lib32', '/lib64', '/libx32', '/nix/store', '/gnu/store']
/** The settings that system programs need. /etc/ssl is not mounted whole, because it holds private keys. */
const SETTINGS = [
  '/etc/ld.so.cache',
  '/etc/ld.so.conf',
  '/etc/ld.so.conf.d',
  '/etc/alternatives',
  '/etc/ssl/openssl.cnf',
  '/etc/pki/tls/openssl.cnf',
  '/etc/crypto-policies'
]
/** The settings for name resolution. */
const NETWORK_SETTINGS = [
  '/etc/resolv.conf',
  '/etc/hosts',
  '/etc/host.conf',
  '/etc/nsswitch.conf',
  '/etc/gai.conf',
  '/etc/services',
  '/etc/protocols',
  '/etc/ssl/certs',
  '/etc/ca-certificates',
  '/etc/pki/tls/certs',
  '/etc/pki/ca-trust'
]

/** bwrap's arguments for the read-only system. */
export function systemArguments(network: 'none' | 'host'): string[] {
  const wanted = [...SYSTEM, ...SETTINGS, ...javaSettings(), ...(network === 'host' ? NETWORK_SETTINGS : [])]
  return wanted.flatMap((path) => {
    const kind = kindOf(path)
    if (kind === null) return []
    // Settings that are symlinks (resolv.conf) become what they stand for: their target may lie in a hidden place.
    if (kind === 'symlink' && SYSTEM.includes(path)) return ['--symlink', readlinkSync(path), path]
    return ['--ro-bind-try', path, path]
  })
}

/** True when the path is part of what every contract sees. */
export function isInSystem(path: string): boolean {
  return SYSTEM.some((folder) => isWithin(path, folder))
}

/** Like `isInSystem`, with the system's settings, such as the symlinks in /etc/alternatives. */
export function isShownToAll(path: string): boolean {
  return isInSystem(path) || SETTINGS.some((setting) => isWithin(path, setting))
}

/** A system-wide Java keeps its settings in /etc/java*, and does not start without them. */
function javaSettings(): string[] {
  const names = orElse(() => readdirSync('/etc'), [])
  return names.filter((name) => /^java(-[\w.-]+)?$/.test(name)).map((name) => `/etc/${name}`)
}

export function kindOf(path: string): 'directory' | 'symlink' | 'other' | null {
  const stat = orElse(() => lstatSync(path), null)
  if (stat === null) return null
  if (stat.isSymbolicLink()) return 'symlink'
  return stat.isDirectory() ? 'directory' : 'other'
}
