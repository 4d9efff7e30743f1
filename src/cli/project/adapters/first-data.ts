/** Keeps first data out of the programs that `new` and `deploy` make. src/programs/first-data.ts says why. */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { FOLDER_MARK, innerPathOf, isProvided, provideData } from '../../../adapters/data.js'
import { makeDirs } from '../../../base/files.js'
import { contractPaths } from '../../../config/index.js'
import { describeFile } from '../../../programs/files.js'
import { isFirstContent, removeFirstContent } from '../../../programs/first-data.js'
import { byPath, type ContractManifest, type ProgramCommand } from '../../../programs/manifest.js'
import { unwrap } from './wrap.js'

interface Files {
  manifest: ContractManifest
  sourceOf(path: string): string
}

const dataPathsOf = (command: ProgramCommand): readonly string[] => unwrap(command).adapter?.options.data ?? []

/** For a new node: does at once what the adapter would do at its first start, so that bin/ needs no first content. */
export async function moveFirstDataToState(command: ProgramCommand, dir: string): Promise<void> {
  const { bin, state } = contractPaths(dir)
  const paths = dataPathsOf(command)
  for (const path of paths) provideData(path, bin, state)
  await removeFirstContent(bin, paths.map(innerPathOf))
}

/** For a deploy: leaves out the first content that the adapter would not use, because the node in `dir` has the data. */
export async function withoutSpentData({ manifest, sourceOf }: Files, dir: string, workDir: string): Promise<Files> {
  const spent = dataPathsOf(manifest)
    .map(innerPathOf)
    .filter((inner) => isProvided(inner, contractPaths(dir).state))
  const files = manifest.files.filter(({ path }) => !isFirstContent(path, spent))
  const targets = files.flatMap(({ link }) => (link !== undefined && isFirstContent(link, spent) ? link : []))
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
