/**
 * Moves a node's directory to another user, and perhaps to another disk.
 *
 * Two nodes with one key can cast conflicting votes, and so can one that runs from an outdated copy. The key is in
 * hp.cfg, and no node starts while that file is named hp.cfg.moving. Wherever the move is cut off, even by a power cut:
 *
 * - At most one directory has an hp.cfg, and that directory is complete and current.
 * - Until the source's hp.cfg is renamed, the source is the node, and a new attempt discards the copy.
 * - After that the copy is the node, and a new attempt goes on with it.
 */
import { createHash } from 'node:crypto'
import { chmod, mkdir, readdir, readFile, rename, rm, rmdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { asUser } from '../../base/system/credentials.ts'
import { acquireNodeLock } from '../../base/system/directory-lock.ts'
import { makeDurable, replaceFile, syncDir } from '../../base/util/durable-file.ts'
import { exists, ifThere } from '../../base/util/files.ts'
import { removeTree } from '../../base/util/remove-tree.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { contractPaths, parseConfigText } from '../../config/index.ts'
import { CliError } from '../errors.ts'
import { copyBetweenUsers, type OwnedFolder } from './tools.ts'

/** Each source has its own, so that no move discards the copy of another. */
function stagingOf(from: OwnedFolder, to: OwnedFolder): string {
  return join(dirname(to.path), `.moving-${createHash('sha256').update(from.path).digest('hex').slice(0, 16)}`)
}

/** True if a move has taken the directory's hp.cfg away, and has not ended. */
export async function isHalfMoved(dir: string): Promise<boolean> {
  const { config, movingConfig } = contractPaths(dir)
  return !(await exists(config)) && (await exists(movingConfig))
}

/** Returns the public key in an hp.cfg, or null if there is no such file. */
export async function readPublicKey(path: string): Promise<string | null> {
  const text = await ifThere(readFile(path, 'utf8'))
  try {
    return text === null ? null : String(parseConfigText(text.trimStart()).pubkey).toLowerCase()
  } catch (error) {
    throw new CliError(`the key in ${path} cannot be compared: ${messageOf(error)}`)
  }
}

/** Runs as the source's owner, who holds its lock. */
async function copyAndDisable(from: OwnedFolder, copy: OwnedFolder): Promise<void> {
  const { cfg, config, movingConfig } = contractPaths(from.path)
  const settings = await readFile(config)
  await asUser(copy.owner, async () => {
    const discard = () => removeTree(copy.path, copy.path)
    await discard()
    try {
      await mkdir(copy.path, 0o700)
      await copyBetweenUsers(from, copy, ['cfg/hp.cfg', 'hist/node.pid'])
      await chmod(copy.path, 0o700)
      await replaceFile(contractPaths(copy.path).movingConfig, settings)
      await makeDurable(copy.path)
    } catch (error) {
      await discard()
      throw error
    }
  })
  await rename(config, movingConfig)
  await syncDir(cfg)
}

async function enableCopy(staging: string, target: string): Promise<void> {
  if (await exists(staging)) {
    if (await exists(target)) throw new CliError(`${target} is in the way of the node in ${staging}: move it away`)
    await rename(staging, target)
  }
  await syncDir(dirname(target))
  const { cfg, config, movingConfig } = contractPaths(target)
  if (await isHalfMoved(target)) await rename(movingConfig, config)
  await syncDir(cfg)
}

/** cfg/ goes last, because it tells a new attempt that the rest may be deleted. */
async function emptySource(dir: string): Promise<void> {
  for (const name of await readdir(dir)) if (name !== 'cfg') await removeTree(join(dir, name), dir)
  await rm(contractPaths(dir).cfg, { recursive: true })
}

/** Moves a stopped node, or finishes its move. The caller is root, and `to.owner` may write to the parent of `to`. */
export async function moveNode(from: OwnedFolder, to: OwnedFolder): Promise<void> {
  const staging = stagingOf(from, to)
  const { movingConfig } = contractPaths(from.path)
  const key = await asUser(from.owner, async () => {
    if (!(await isHalfMoved(from.path))) {
      await using _lock = await acquireNodeLock(from.path, 'command')
      await copyAndDisable(from, { path: staging, owner: to.owner })
    }
    return await readPublicKey(movingConfig)
  })
  await asUser(to.owner, async () => {
    const copy = contractPaths((await exists(staging)) ? staging : to.path)
    if (((await readPublicKey(copy.config)) ?? (await readPublicKey(copy.movingConfig))) !== key)
      throw new CliError(
        `${from.path} was being moved, but its copy is not in ${dirname(to.path)}: if you have renamed either, undo that`
      )
    await enableCopy(staging, to.path)
  })
  await asUser(from.owner, () => emptySource(from.path)).catch((error: unknown) => {
    throw new CliError(
      `the node is in ${to.path} now, but a part of its original cannot be deleted (${messageOf(error)}): delete that part, and repeat this command`
    )
  })
  // An empty folder may stay, as a mount point does.
  await rmdir(from.path).catch(() => {})
}
