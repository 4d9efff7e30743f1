/** Installs a program of examples/gallery outside the repository, once for each version of its install.sh. */
import { execFile, spawnSync } from 'node:child_process'
import { copyFile, mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { Visit } from './visit.ts'

export const GALLERY = fileURLToPath(new URL('../../examples/gallery', import.meta.url))
/** A Go program is compiled, which takes longer than the commands allow a build. */
const INSTALL_TIMEOUT_MS = 900_000

export const findMissingTools = ({ tools }: Pick<Visit, 'tools'>): string[] =>
  tools.filter((tool) => spawnSync('sh', ['-c', 'command -v "$0"', tool]).status !== 0)

/** Returns the folder of the installed project. */
export async function install(name: string, cache: string, timeoutMs = INSTALL_TIMEOUT_MS): Promise<string> {
  const [source, project] = [join(GALLERY, name), join(cache, name)]
  const read = (folder: string, file: string) => readFile(join(folder, file), 'utf8').catch(() => null)
  const isSame = (await read(project, 'install.sh')) === (await read(source, 'install.sh'))
  if (!isSame || (await read(project, '.installed')) === null) {
    await rm(project, { recursive: true, force: true })
    await mkdir(project, { recursive: true })
    await copyFile(join(source, 'install.sh'), join(project, 'install.sh'))
    await promisify(execFile)('sh', ['install.sh'], { cwd: project, timeout: timeoutMs })
  }
  await copyFile(join(source, 'contract.json'), join(project, 'contract.json'))
  return project
}

/** Gives the requests of an installed project more time, for a slow or busy machine. */
export const setRequestTimeout = (project: string, timeout: number): Promise<void> => setOptions(project, { timeout })

export async function setOptions(project: string, options: object): Promise<void> {
  const path = join(project, 'contract.json')
  const contract = JSON.parse(await readFile(path, 'utf8'))
  await writeFile(path, JSON.stringify({ ...contract, adapteroptions: { ...contract.adapteroptions, ...options } }))
}
