/** The files of this package that projects hold as copies. A copy needs no registry, and is the same on every node. */
import { readdir, readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { isOldLibrary } from '../../base/compat/old-libraries.ts'
import { makeDurable, replaceFile } from '../../base/util/durable-file.ts'
import { exists, makeDirs } from '../../base/util/files.ts'
import { PACKAGE_DIR } from '../../base/util/package.ts'

/** Each file's text, by its place in the project. */
export type ProjectFiles = Map<string, string>

/** The place of the npm package `hp-p2p` in a project, whose package.json names it as `file:` and this path. */
export const VENDORED = 'vendor/hp-p2p'
const TYPES = 'dist/library/types'
const GO_SOURCE = 'source.go'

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

/**
 * Migrations in Go need the template's source.go. It gives every node the program's text, so only a project with
 * migrations gets it. The file is then the project's own, and is never replaced.
 */
async function renderMissingGoSource(project: string): Promise<ProjectFiles> {
  const names = (await readdir(project)).filter((name) => name.endsWith('.go'))
  const texts = await Promise.all(names.map((name) => readFile(join(project, name), 'utf8').catch(() => '')))
  const hasSource =
    names.some((name) => name.toLowerCase() === GO_SOURCE) || texts.some((text) => /\bhp\.Source\b/.test(text))
  const main = texts.find((text) => /^package main\b/m.test(text) && /\bMigrations\s*[:=]/.test(text))
  const library = main?.match(/"[^"\s]+\/hp"/)?.[0]
  if (hasSource || library === undefined) return new Map()
  const template = await readOwn(`templates/go/${GO_SOURCE}`)
  return new Map([[GO_SOURCE, template.replace('"contract/hp"', () => library)]])
}

/** Gives a project this release's copies of the libraries that it uses. */
export async function updateLibraries(project: string) {
  const names = await findLibraries(project)
  const added = names.includes('go') ? await renderMissingGoSource(project) : []
  return await writeCopies(project, new Map([...(await renderLibraries(names)), ...added]))
}

export async function writePackage(folder: string) {
  return await writeCopies(folder, await renderPackage(''))
}

/** Returns the paths of the copies, and whether one has replaced a library that may behave differently. */
async function writeCopies(project: string, files: ProjectFiles) {
  let wasOutdated = false
  for (const [path, text] of files) {
    wasOutdated ||= await isOldLibrary(join(project, path))
    await makeDirs(dirname(join(project, path)))
    // A link is replaced, not followed.
    await replaceFile(join(project, path), text, { durable: false, concurrent: true, mode: 0o666 })
  }
  await makeDurable(...[...files.keys()].map((path) => join(project, path)))
  return { files: [...files.keys()], wasOutdated }
}

export const CHANGED_CALLS =
  "warning: the contract library was outdated, and some of its calls may behave differently now: read CHANGELOG.md of hp-p2p, and run the project's tests before you deploy"
