/** Under root, a program is read and built as its owner, who need not be the owner of the node that gets it. */
import { constants } from 'node:fs'
import { join, resolve } from 'node:path'
import { asUser, currentUser, hasLeftRoot, ROOT } from '../../base/system/credentials.ts'
import { withWalk } from '../../base/system/path-walk.ts'
import { makeUniqueDir } from '../../base/util/unique-dir.ts'
import { copyFiles } from '../../governance/programs/files.ts'
import type { Program } from '../project/prepare.ts'
import { type Account, accountOf, copyBetweenUsers } from '../service/tools.ts'
import { inWorkFolder } from '../work-folder.ts'
import { asAccount, mayAccess, mustStayRoot } from './become.ts'
import { findProgramOwner, findStandIn, type Ownership, warnOfStranger } from './owners.ts'

/** Returns null if the command acts as that owner already, or was not started by root. */
async function findOtherOwner(
  path: string,
  ifAbsent = (place: Ownership) => findStandIn(place) ?? currentUser().uid
): Promise<Account | null> {
  if (!hasLeftRoot() && process.getuid?.() !== 0) return null
  const owner = await asUser(ROOT, () => withWalk(async (walk) => findProgramOwner(walk, path)))
  if (owner.found !== 'absent') warnOfStranger(owner, path)
  const uid = owner.found === 'absent' ? ifAbsent(owner) : owner.uid
  if (uid === currentUser().uid) return null
  const account = await accountOf(uid)
  return (await mustStayRoot(account)) ? null : account
}

/** Gives `work` a copy of a folder that is closed to the user whom root has become. The folder's owner reads it. */
export async function withReadableFolder<T>(path: string, work: (path: string) => Promise<T>): Promise<T> {
  const isClosed = hasLeftRoot() && !mayAccess(path, constants.R_OK | constants.X_OK)
  const owner = isClosed ? await findOtherOwner(path, () => currentUser().uid) : null
  if (owner === null) return await work(path)
  return await inWorkFolder('copy', async (folder) => {
    // The copy gets the mode of the original, and the folder above it keeps other users out.
    const copy = await makeUniqueDir(join(folder, 'folder-'))
    await copyBetweenUsers({ path: resolve(path), owner }, { path: copy, owner: currentUser() })
    return await work(copy)
  })
}

/** Runs `look` as the owner of the program at `path`. For a name such as `python3`, it looks as root. */
export async function lookAsOwner<T>(path: string | undefined, look: () => Promise<T>): Promise<T> {
  const owner = path === undefined ? null : await findOtherOwner(path, () => 0)
  return await (owner === null ? look() : asAccount(owner, look))
}

/**
 * Builds a program as the owner of `path`, and copies the result into `workDir`. A build runs whatever that owner has
 * put there, so it gets no more rights than that owner has.
 */
export async function buildAsOwner<Built extends Program>(
  path: string,
  workDir: string,
  build: (workDir: string) => Promise<Built>
): Promise<Built> {
  const owner = await findOtherOwner(path)
  if (owner === null) return await build(workDir)
  const copy = { path: await makeUniqueDir(join(workDir, 'program-')), owner: currentUser() }
  return await asAccount(owner, () =>
    inWorkFolder('build', async (folder) => {
      if (!mayAccess(owner.home, constants.W_OK)) process.env.HOME = await makeUniqueDir(join(folder, 'home-'))
      const program = await build(folder)
      await inWorkFolder('built', async (built) => {
        await copyFiles(program.manifest.files, program.sourceOf, built)
        await copyBetweenUsers({ path: built, owner }, copy)
      })
      return { ...program, sourceOf: (file: string) => join(copy.path, file) }
    })
  )
}
