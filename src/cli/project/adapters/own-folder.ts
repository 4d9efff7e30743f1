/**
 * Advice for a user who names an existing application that has no contract.json: how to turn its folder into a project,
 * so that nodes also get its packages and templates.
 */
import { readdir } from 'node:fs/promises'
import { basename, dirname, extname, join } from 'node:path'
import type { AdapterName } from '../../../adapters/options.ts'
import { RUNNERS } from './lone-program.ts'

const MAIN_FILE = /^(app|server|main|index)\.(py|[cm]?js)$/
const NODE_PARTS = ['node_modules', 'views', 'routes']
/** What an application usually needs of the files beside its main file, by that file's ending. */
const USUAL_PARTS: Record<string, string[]> = {
  '.py': ['requirements.txt', 'templates', 'static'],
  '.js': NODE_PARTS,
  '.mjs': NODE_PARTS,
  '.cjs': NODE_PARTS
}

const namesIn = async (folder: string): Promise<string[]> => (await readdir(folder).catch(() => [])).sort()

function describeProject(adapter: AdapterName, folder: string, main: string): string {
  const [binary, ...args] = [...(RUNNERS[extname(main)] ?? []), `bin/${main}`]
  const json = JSON.stringify({
    adapter,
    binary,
    binargs: args
  })
  return `put the program's files and packages into ${join(folder, 'bin')}, write ${json} into ${join(folder, 'contract.json')}`
}

/** Says how a folder without a contract.json becomes a project. */
export async function adviseOnFolder(adapter: AdapterName, folder: string): Promise<string> {
  const names = [...(await namesIn(join(folder, 'bin'))), ...(await namesIn(folder))]
  const main = names.find((name) => MAIN_FILE.test(name)) ?? 'PROGRAM'
  return `${folder} is not a project yet: ${describeProject(adapter, folder, main)}, and try again`
}

/** Nodes get a file that is named alone without its neighbours, because every peer can fetch a program. */
export async function adviseOnNeighbours(adapter: AdapterName, file: string): Promise<string[]> {
  const folder = dirname(file)
  const main = basename(file)
  const behind = (await namesIn(folder)).filter((name) => USUAL_PARTS[extname(main)]?.includes(name))
  if (behind.length === 0) return []
  const remedy = `${describeProject(adapter, folder, main)}, and name that folder instead`
  return [`nodes get only ${main}, without ${behind.join(', ')}. If it needs more, ${remedy}`]
}
