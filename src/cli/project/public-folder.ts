/** Makes a project's public/ folder part of its program, so that every node serves it as the application's web page. */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { statOrNull } from '../../base/util/files.ts'
import type { Listing } from '../../governance/programs/listing.ts'
import { byPath, linkEntry } from '../../governance/programs/manifest.ts'
import { PAGE_FOLDER } from '../../governance/programs/page.ts'
import { CliError } from '../errors.ts'

/** The folder of a project that nodes serve as its web page. */
export const PUBLIC = 'public'
/** The manual advises this folder for the sources from which a bundler makes the page. */
const PAGE_SOURCES = 'web'
/** A checkout or a copy writes the two folders at nearly the same time, in any order. */
const CHECKOUT_MS = 2000
const PLACE = `bin/${PAGE_FOLDER}`

export const hasPage = ({ files }: Pick<Listing, 'files'>): boolean =>
  files.some(({ path }) => path === `${PLACE}/index.html`)

/** The time of the last change to a file in a folder, or null if it has none. */
async function findLastChange(folder: string): Promise<number | null> {
  let last: number | null = null
  for (const entry of await readdir(folder, { withFileTypes: true }).catch(() => [])) {
    if (entry.name.startsWith('.') || entry.name === 'node_modules') continue
    const path = join(folder, entry.name)
    const changed = entry.isDirectory() ? await findLastChange(path) : ((await statOrNull(path))?.mtimeMs ?? null)
    if (changed !== null) last = Math.max(last ?? changed, changed)
  }
  return last
}

/** Notices a page that the project's build has not made from its sources. Returns null if there is none. */
export async function adviseOnOldPage(root: string): Promise<string | null> {
  const edited = await findLastChange(join(root, PAGE_SOURCES))
  const built = edited === null ? null : await findLastChange(join(root, PUBLIC))
  if (edited === null || built === null || edited <= built + CHECKOUT_MS) return null
  return `${PAGE_SOURCES}/ has changed since ${PUBLIC}/ was written, so nodes may get an old page: let "build" in contract.json build the page too`
}

/** Adds a project's public/ to the listing of its bin/. Hidden files stay behind, because no node would serve them. */
export async function withPage(
  bin: Listing,
  root: string,
  list: (folder: string) => Promise<Listing>
): Promise<Listing> {
  const folder = join(root, PUBLIC)
  if ((await statOrNull(folder))?.isDirectory() !== true) return bin
  if (bin.files.some(({ path }) => `${path}/`.startsWith(`${PLACE}/`)))
    throw new CliError(`nodes get ${PUBLIC}/ as ${PLACE}, which this project has too: remove one of the two`)
  const page = await list(folder)
  const moved = (path: string) => path.replace('bin', PLACE)
  const hidden = page.files.filter(({ path }) => path.includes('/.')).map(({ path }) => path)
  const files = page.files
    .filter(({ path }) => !path.includes('/.'))
    .map((file) =>
      file.link === undefined ? { ...file, path: moved(file.path) } : linkEntry(moved(file.path), moved(file.link))
    )
  return {
    files: [...bin.files, ...files].sort(byPath),
    sources: new Map([...bin.sources, ...[...page.sources].map(([path, place]) => [moved(path), place] as const)]),
    leftOut: [...bin.leftOut, ...[...page.leftOut, ...hidden].map((path) => path.replace('bin', PUBLIC))]
  }
}
