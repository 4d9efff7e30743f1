/**
 * Notices that the disk for backups is not mounted. Its path then leads to the disk beneath, where backups would fill
 * the node's space and be lost with it. A folder belongs on another disk if /etc/fstab says so, or if it lay on one at
 * an earlier backup.
 */
import { readFile, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import * as v from 'valibot'
import { replaceFile } from '../../base/util/durable-file.ts'
import { ifThere } from '../../base/util/files.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { contractPaths } from '../../config/index.ts'
import { ArchiveError } from './errors.ts'
import { resolveLinks } from './place.ts'

const FSTAB = '/etc/fstab'
/** Disks are mounted below these by custom. */
const MOUNT_FOLDERS = ['/mnt', '/media', '/run/media', '/Volumes']
const REMEMBERED_MAX = 16
/** Pairs of a folder and the mount point of its disk. */
const REMEMBERED = v.array(v.tuple([v.string(), v.string()]))

/** Reads the mount points of a table in the format of fstab(5), which /proc/self/mounts has too. */
export function parseMountPoints(table: string): string[] {
  return table.split('\n').flatMap((line) => {
    const [device = '', point = '', type] = line.trim().split(/\s+/)
    if (device.startsWith('#') || !point.startsWith('/') || type === 'swap' || type === 'ignore') return []
    return point.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)))
  })
}

/** Goes by device numbers, because a service's sandbox mounts each of its folders onto itself. */
async function findMountPoint(path: string): Promise<string> {
  if (path === dirname(path)) return path
  const own = await ifThere(stat(path))
  return own !== null && own.dev !== (await stat(dirname(path))).dev ? path : await findMountPoint(dirname(path))
}

async function findUnmounted(folder: string, nodeDir: string): Promise<string | undefined> {
  const [planned, mounted] = await Promise.all(
    [FSTAB, '/proc/self/mounts'].map((path) => readFile(path, 'utf8').then(parseMountPoints, () => null))
  )
  if (!planned || !mounted) return undefined
  // A container may have its host's table. A place that holds the node is no other disk, whatever that says.
  for (const listed of planned) {
    // Another line may name a share whose server hangs, so only links on the way to the folder are resolved.
    const point = isWithin(folder, listed) ? await resolveLinks(listed) : join(listed, '.')
    const isOnWay = isWithin(await resolveLinks(folder), point) && !isWithin(await resolveLinks(nodeDir), point)
    if (isOnWay && !mounted.includes(point)) return point
  }
  return undefined
}

async function readRemembered(nodeDir: string): Promise<[string, string][]> {
  try {
    return v.parse(REMEMBERED, JSON.parse(await readFile(contractPaths(nodeDir).backupDisks, 'utf8')))
  } catch {
    return []
  }
}

/**
 * @param folder an absolute path, which need not exist yet
 * @param asOwner runs each access to the node's files, for a caller that is root
 * @returns notes for the operator
 * @throws ArchiveError 'io'
 */
export async function requireMounted(
  folder: string,
  nodeDir: string,
  asOwner = <T>(work: () => Promise<T>) => work()
): Promise<string[]> {
  const refuse = (point: string, otherwise: string) =>
    new ArchiveError(
      'io',
      `no disk is mounted at ${point}, so backups in ${folder} would fill the disk beneath it: mount it, or if it is gone for good, ${otherwise}`
    )
  const point = await findMountPoint(await resolveLinks(folder))
  const unmounted = await findUnmounted(folder, nodeDir)
  if (unmounted !== undefined && !isWithin(point, unmounted)) throw refuse(unmounted, `take it out of ${FSTAB}`)
  const { backupDisks, hist } = contractPaths(nodeDir)
  const remembered = await asOwner(() => readRemembered(nodeDir))
  const before = remembered.find(([each]) => each === folder)?.[1]
  if (before !== undefined && before !== point && isWithin(before, point)) throw refuse(before, `delete ${backupDisks}`)
  if (point !== before && !isWithin(await resolveLinks(hist), point)) {
    const pairs = [...remembered.filter(([each]) => each !== folder), [folder, point]].slice(-REMEMBERED_MAX)
    // The node's own disk may be full, which must not prevent a backup to another.
    await asOwner(() => replaceFile(backupDisks, JSON.stringify(pairs), { concurrent: true, mode: 0o644 })).catch(
      () => {}
    )
  }
  const custom = MOUNT_FOLDERS.find((each) => isWithin(folder, each) && !isWithin(nodeDir, each))
  if (custom === undefined || point === custom || !isWithin(custom, point)) return []
  return [`${folder} is on the disk of ${point}: if you meant another disk, it is not mounted`]
}
