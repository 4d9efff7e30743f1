/** Where the parts of a service lie. The units in cfg/ name the same account and folders. */

import { readdirSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { isAbsence } from '../../base/util/files.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { usageError } from '../errors.ts'

export const ACCOUNT = 'hp-p2p'
export const NODES = '/var/lib/hp-p2p'
const BACKUPS = '/var/lib/hp-p2p-backups'
export const UNITS = '/etc/systemd/system'
/** ProtectHome= and PrivateTmp= hide these from the service. */
const HIDDEN = ['/home', '/root', '/run/user', '/tmp', '/var/tmp']

export const isHidden = (path: string): boolean => HIDDEN.some((folder) => isWithin(path, folder))

export type Service = ReturnType<typeof serviceOf>

/** A service has the name of its node's directory. That name needs no escaping in a unit, a Caddyfile or a shell. */
export function serviceOf(dir: string) {
  const name = basename(resolve(dir))
  if (!/^[a-z0-9][\w.-]{0,63}$/i.test(name))
    throw usageError(
      `"${name}" cannot name a service: rename the directory, with at most 64 of A-Z, a-z, 0-9, ".", "_" and "-", and a letter or digit first`
    )
  return {
    name,
    dir: join(NODES, name),
    backups: join(BACKUPS, name),
    unit: `hp-p2p@${name}.service`,
    backupUnit: `hp-p2p-backup@${name}.service`,
    timer: `hp-p2p-backup@${name}.timer`
  }
}

export const isServiceDir = (dir: string): boolean => dirname(resolve(dir)) === NODES
export const isServiceBackup = (file: string): boolean => isWithin(resolve(file), BACKUPS)

/** Lists the directories of the nodes that start with the machine. Every user may read this, and only root change it. */
export function listServiceDirs(): string[] {
  try {
    return readdirSync(join(UNITS, 'multi-user.target.wants'))
      .flatMap((unit) => /^hp-p2p@(.+)\.service$/.exec(unit)?.[1] ?? [])
      .map((name) => join(NODES, name))
  } catch (error) {
    if (isAbsence(error)) return []
    throw error
  }
}
