/** Makes a project's public/ folder part of its program, so that every node serves it as the application's web page. */
import { join } from 'node:path'
import { statOrNull } from '../../base/files.js'
import type { Listing } from '../../programs/listing.js'
import { byPath, linkEntry } from '../../programs/manifest.js'
import { PAGE_FOLDER } from '../../programs/page.js'
import { CliError } from '../errors.js'

/** The folder of a project that nodes serve as its web page. */
export const PUBLIC = 'public'
const PLACE = `bin/${PAGE_FOLDER}`

export const hasPage = ({ files }: Pick<Listing, 'files'>): boolean =>
  files.some(({ path }) => path === `${PLACE}/index.html`)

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
