/**
 * Makes `sudo hp-p2p COMMAND` work on a service's node. The command goes on as the node's account, so it leaves no file
 * of root there, and runs no contract as root. That account cannot see the operator's files, so they are handed over.
 */
import { lstat, realpath, stat } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { ifThere, makeDirs } from '../../base/files.js'
import { copyFiles } from '../../programs/files.js'
import { asUser, becomeUser, ROOT } from '../../system/credentials.js'
import type { Program } from '../project/prepare.js'
import { inWorkFolder } from '../work-folder.js'
import { NODES } from './places.js'
import { copyBetweenUsers, findOwner } from './tools.js'

/** Goes on as the owner of a service's directory, unless that is root. */
export async function becomeServiceAccount(dir: string): Promise<void> {
  // Only root can replace NODES itself, so its owner is beyond doubt.
  const uid = (await ifThere(stat(NODES)))?.uid ?? 0
  // The account could take its node away for just the moment of this look, so an absent one counts as its own.
  const found = await ifThere(lstat(resolve(dir)))
  if (uid === 0 || (found !== null && found.uid !== uid)) return
  becomeUser(await findOwner(NODES))
  process.env.HOME = NODES
  // With pam_tmpdir, these name a folder that only root may use.
  for (const name of ['TMPDIR', 'TMP', 'TEMP']) delete process.env[name]
}

/**
 * Builds a program as the owner of `path`, and copies the result into `workDir`. A build runs whatever that owner has
 * put there, so it gets no more rights than that owner has.
 */
export async function buildAsOwner(
  path: string,
  workDir: string,
  build: (workDir: string) => Promise<Program>
): Promise<Program> {
  const copy = { path: join(workDir, 'program'), owner: await findOwner(NODES) }
  await makeDirs(copy.path)
  const owner = await asUser(ROOT, async () => findOwner((await ifThere(realpath(path))) ?? NODES))
  process.env.HOME = owner.home
  const building = asUser(owner, () =>
    inWorkFolder('build', async (folder) => {
      const program = await build(folder)
      await inWorkFolder('built', async (built) => {
        await copyFiles(program.manifest.files, program.sourceOf, built)
        await copyBetweenUsers({ path: built, owner }, copy)
      })
      return { ...program, sourceOf: (file: string) => join(copy.path, file) }
    })
  )
  return await building.finally(() => {
    process.env.HOME = NODES
  })
}
