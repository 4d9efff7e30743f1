/** Keeps seed data out of the programs that `new` and `deploy` make. src/governance/programs/seed-data.ts says why. */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { FOLDER_MARK, innerPathOf, isProvided, provideData } from '../../../adapters/data.ts'
import type { Hash } from '../../../base/model/index.ts'
import { makeDirs } from '../../../base/util/files.ts'
import { contractPaths } from '../../../config/index.ts'
import { describeFile } from '../../../governance/programs/files.ts'
import {
  byPath,
  type ContractFile,
  type ContractManifest,
  manifestHash,
  type ProgramCommand
} from '../../../governance/programs/manifest.ts'
import { isSeedContent, removeSeedContent } from '../../../governance/programs/seed-data.ts'
import { unwrap } from './wrap.ts'

type Files = { manifest: ContractManifest; sourceOf(path: string): string }

const dataPathsOf = (command: ProgramCommand): readonly string[] => unwrap(command).adapter?.options.data ?? []

/** For a new node: does at once what the adapter would do at its first start, so that bin/ needs no first content. */
export async function moveSeedDataToState(command: ProgramCommand, dir: string): Promise<void> {
  const { bin, state } = contractPaths(dir)
  const paths = dataPathsOf(command)
  for (const path of paths) provideData(path, bin, state)
  await removeSeedContent(bin, paths.map(innerPathOf))
}

/**
 * For a deploy: leaves out the first content that the adapter would not use, because the node in `dir` has the data.
 *
 * @param inForce the files of the program in force. The project that made it gives it again, so that an operator who
 *   approves late gets the hash that the others have approved.
 */
export async function withoutSpentData(
  program: Files,
  dir: string,
  workDir: string,
  inForce: { hash: Hash; files: readonly Pick<ContractFile, 'path' | 'bytes' | 'link'>[] } = { hash: '', files: [] }
): Promise<Files> {
  const spent = dataPathsOf(program.manifest)
    .map(innerPathOf)
    .filter((inner) => isProvided(inner, contractPaths(dir).state))
  // An empty file to which a link leads is a stand-in.
  const targets = inForce.files.flatMap(({ link }) => (link === undefined ? [] : [link, `${link}/${FOLDER_MARK}`]))
  const carried = inForce.files.filter(({ path, bytes }) => bytes > 0 || !targets.includes(path))
  const isCarried = (inner: string) => carried.some(({ path }) => isSeedContent(path, [inner]))
  const asBefore = await leaveOut(
    program,
    spent.filter((inner) => !isCarried(inner)),
    workDir
  )
  return manifestHash(asBefore.manifest) === inForce.hash ? asBefore : await leaveOut(program, spent, workDir)
}

async function leaveOut({ manifest, sourceOf }: Files, spent: string[], workDir: string): Promise<Files> {
  const files = manifest.files.filter(({ path }) => !isSeedContent(path, spent))
  const targets = files.flatMap(({ link }) => (link !== undefined && isSeedContent(link, spent) ? link : []))
  const isFile = (target: string) => manifest.files.some(({ path }) => path === target)
  const standIns = new Set(targets.map((target) => (isFile(target) ? target : `${target}/${FOLDER_MARK}`)))
  const empty = join(workDir, 'stand-in')
  for (const path of standIns) {
    await makeDirs(workDir)
    await writeFile(empty, '')
    files.push(await describeFile(path, empty))
  }
  return {
    manifest: { ...manifest, files: files.sort(byPath) },
    sourceOf: (path) => (standIns.has(path) ? empty : sourceOf(path))
  }
}
