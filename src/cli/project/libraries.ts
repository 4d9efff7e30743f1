/** The files of this package that projects hold as copies. A copy needs no registry, and is the same on every node. */
import { readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { EDITIONS, type Edition, editionOf, withEdition } from '../../base/compat/library-source.js'
import { makeDurable, replaceFile } from '../../base/util/durable-file.js'
import { exists, makeDirs } from '../../base/util/files.js'
import { PACKAGE_DIR } from '../../base/util/package.js'
import { CliError } from '../errors.js'

/** Each file's text, by its place in the project. */
export type ProjectFiles = Map<string, string>

/** The place of the npm package `hp-p2p` in a project, whose package.json names it as `file:` and this path. */
export const VENDORED = 'vendor/hp-p2p'
const TYPES = 'dist/library/types'

/** Files of this package by their place in the project. The first one shows that a project has this library. */
const COPIES = {
  node: {
    'bin/hp-contract.mjs': 'dist/sdk/contract.js',
    'bin/hp-contract.d.mts': 'dist/sdk/contract.d.ts',
    'hp-testing.mjs': 'dist/sdk/testing.js',
    'hp-testing.d.mts': 'dist/sdk/testing.d.ts'
  },
  python: { 'bin/hp_contract.py': 'dist/sdk/hp_contract.py', 'hp_testing.py': 'dist/sdk/hp_testing.py' },
  go: { 'hp/hp.go': 'dist/sdk/hp.go' },
  page: { 'public/hp-client.js': 'dist/program/hp-client.js', 'public/hp-seal.js': 'dist/program/hp-seal.js' }
}

const PACKAGED_CONTRACT = 'dist/sdk/contract.js'
/** The files that record an edition: the release that the project was written for (base/compat/library-source.ts). */
const CONTRACT_LIBRARIES = ['bin/hp-contract.mjs', 'bin/hp_contract.py', 'hp/hp.go', `${VENDORED}/${PACKAGED_CONTRACT}`]

export type LibraryName = keyof typeof COPIES | 'package'

const readOwn = async (path: string): Promise<string> =>
  (await readFile(join(PACKAGE_DIR, path), 'utf8')).replace(/^\/\/# sourceMappingURL=.*/m, '')

/** This package without the node: its exports for contracts, tests and clients. */
async function renderPackage(folder: string): Promise<ProjectFiles> {
  const { name, version, license, type, exports } = JSON.parse(await readOwn('package.json'))
  const entries = ['./contract', './testing', './client', './seal', './page']
  const kept = Object.fromEntries(entries.map((entry) => [entry, exports[entry]]))
  const manifest = JSON.stringify({ name, version, license, type, exports: kept }, null, 2)
  const files = new Map([[join(folder, 'package.json'), `${manifest}\n`]])
  // The loop also visits the paths that it adds.
  const paths = new Set(['LICENSE', ...(manifest.match(/dist\/[^"]+/g) ?? [])])
  for (const path of paths) {
    const text = await readOwn(path)
    files.set(join(folder, path), text)
    for (const [, from] of path.startsWith(TYPES) ? text.matchAll(/(?:from |import\()['"](\.[^'"]+)\.js/g) : [])
      paths.add(join(dirname(path), `${from}.d.ts`))
  }
  return files
}

export async function renderLibraries(names: readonly LibraryName[]): Promise<ProjectFiles> {
  const files = names.includes('package') ? await renderPackage(VENDORED) : new Map<string, string>()
  for (const name of names) {
    for (const [path, from] of Object.entries(name === 'package' ? {} : COPIES[name]))
      files.set(path, await readOwn(from))
  }
  return files
}

async function findLibraries(project: string): Promise<LibraryName[]> {
  const manifest = await readFile(join(project, 'package.json'), 'utf8').catch(() => '')
  const names: LibraryName[] = manifest.includes(`"file:${VENDORED}"`) ? ['package'] : []
  for (const [name, copies] of Object.entries(COPIES)) {
    if (await exists(join(project, Object.keys(copies)[0] as string))) names.push(name as LibraryName)
  }
  return names
}

async function readEdition(path: string): Promise<Edition> {
  const stated = editionOf((await exists(path)) ? await readFile(path, 'utf8') : '')
  const edition = EDITIONS.find((each) => each === stated)
  if (edition === undefined)
    throw new CliError(`${path} has edition ${stated}, which this release does not know: use a newer hp-p2p`)
  return edition
}

/** Returns the edition of the project's copy of a contract library, or null if it has none where `init` puts one. */
export async function findProjectEdition(project: string): Promise<Edition | null> {
  for (const path of CONTRACT_LIBRARIES)
    if (await exists(join(project, path))) return await readEdition(join(project, path))
  return null
}

/**
 * Gives a project this release's copies of the libraries that it uses. Each keeps its edition, unless one is chosen.
 * Returns their paths, and the oldest of their editions.
 */
export async function updateLibraries(
  project: string,
  chosen?: Edition
): Promise<{ files: string[]; edition: Edition | undefined }> {
  const files = await renderLibraries(await findLibraries(project))
  const editions: Edition[] = []
  for (const [path, text] of files) {
    if (!CONTRACT_LIBRARIES.includes(path)) continue
    const edition = chosen ?? (await readEdition(join(project, path)))
    files.set(path, withEdition(text, edition))
    editions.push(edition)
  }
  await writeCopies(project, files, CONTRACT_LIBRARIES)
  return { files: [...files.keys()], edition: EDITIONS.find((each) => editions.includes(each)) }
}

/** Writes the package into `folder`. A contract may be built from the copy that is there, which so keeps its edition. */
export async function writePackage(folder: string): Promise<void> {
  const files = await renderPackage('')
  const old = join(folder, PACKAGED_CONTRACT)
  if (await exists(old))
    files.set(PACKAGED_CONTRACT, withEdition(files.get(PACKAGED_CONTRACT) as string, await readEdition(old)))
  await writeCopies(folder, files, [PACKAGED_CONTRACT])
}

async function writeCopies(project: string, files: ProjectFiles, withEditions: string[]): Promise<void> {
  for (const [path, text] of files) {
    await makeDirs(dirname(join(project, path)))
    // Only the old copy tells the edition, so it stays until the new one is whole. A link is replaced, not followed.
    const durable = withEditions.includes(path)
    await replaceFile(join(project, path), text, { durable, concurrent: true, mode: 0o666 })
  }
  await makeDurable(...[...files.keys()].map((path) => join(project, path)))
}
