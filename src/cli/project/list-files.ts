/** Some lists of contract.json reach the nodes as files of the program, with one entry on each line. */
import { writeFile } from 'node:fs/promises'
import { join, posix } from 'node:path'
import { makeDirs } from '../../base/util/files.ts'
import { describeFile } from '../../governance/programs/files.ts'
import { GATE_FILE } from '../../governance/programs/gate-file.ts'
import { INCLUDED_FILE } from '../../governance/programs/left-out.ts'
import type { Listing } from '../../governance/programs/listing.ts'
import { PRIVATE_EVENTS_FILE, PUBLIC_EVENTS_FILE } from '../../governance/programs/public-events.ts'
import { mergeListings } from './adapters/index.ts'

interface Lists {
  /** The hidden entries that a node may hand out. */
  included: string[]
  publicEvents: string[] | undefined
  privateEvents?: string[] | undefined
  gate?: boolean | undefined
}

export async function withListFiles(
  own: Listing,
  { included, publicEvents, privateEvents, gate }: Lists,
  workDir: string
): Promise<Listing> {
  let listing = included.length === 0 ? own : await withFile(own, INCLUDED_FILE, included, workDir)
  if (gate) listing = await withFile(listing, GATE_FILE, [], workDir)
  if (privateEvents !== undefined) listing = await withFile(listing, PRIVATE_EVENTS_FILE, privateEvents, workDir)
  // An empty list is written too, so that no file of that name in bin/ can publish more than contract.json says.
  return publicEvents === undefined ? listing : await withFile(listing, PUBLIC_EVENTS_FILE, publicEvents, workDir)
}

async function withFile(listing: Listing, path: string, lines: string[], workDir: string): Promise<Listing> {
  const source = join(workDir, posix.basename(path))
  await makeDirs(workDir)
  await writeFile(source, lines.map((line) => `${line}\n`).join(''))
  const files = [await describeFile(path, source)]
  return mergeListings(listing, { files, sources: new Map([[path, source]]), leftOut: [] })
}
