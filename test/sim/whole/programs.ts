import { blake3Hex } from '../../../src/base/crypto/index.ts'
import type { Hash } from '../../../src/base/model/index.ts'
import { ORIGINAL_PROGRAM } from '../../../src/consensus/approvals.ts'
import { type ContractManifest, manifestHash, PIECE_BYTES } from '../../../src/governance/programs/manifest.ts'
import type { SimFiles } from './sim-files.ts'

/** The files of a contract. What a simulated contract does is the same for all that work, so bin/ itself is checked. */
export interface SimProgram {
  name: string
  hash: Hash
  manifest: ContractManifest
  /** By their paths, which begin with bin/. */
  files: ReadonlyMap<string, Buffer>
}

const BINARY = 'bin/contract'
/** A program with this argument fails wherever it runs. */
export const BROKEN = 'broken'

/**
 * Programs share some paths, and one file's content, so that a leftover of another program shows.
 *
 * @param number 0 for the original program
 * @param isLarge one file takes several requests
 */
export function makeProgram(number: number, isLarge = false, isBroken = false): SimProgram {
  const name = `program ${number}`
  const files = new Map([
    [BINARY, Buffer.from(name)],
    [`bin/lib/part${number % 3}`, Buffer.alloc(isLarge ? PIECE_BYTES + 1000 : 5000, name)],
    ['bin/shared', Buffer.from('the same in all programs')]
  ])
  const described = [...files].map(([path, content]) => {
    return { path, bytes: content.length, executable: path === BINARY, hash: blake3Hex(content) }
  })
  const manifest = { binary: BINARY, args: [String(number), ...(isBroken ? [BROKEN] : [])], files: described }
  return { name, hash: number === 0 ? ORIGINAL_PROGRAM : manifestHash(manifest), manifest, files }
}

export function writeProgram(disk: SimFiles, root: string, { files }: SimProgram): void {
  for (const folder of [`${root}/bin`, `${root}/bin/lib`]) {
    if (disk.find(folder) === undefined) disk.add(folder, 'dir', 0o755)
  }
  for (const [path, content] of files) {
    disk.writeKept(disk.add(`${root}/${path}`, 'file', path === BINARY ? 0o755 : 0o644), 0, content)
  }
}

/** Returns a path at which `found` differs from the program, or null. */
export function findDifference(found: ReadonlyMap<string, Buffer>, { files }: SimProgram): string | null {
  const paths = new Set([...files.keys(), ...[...found.keys()].map((name) => `bin/${name}`)])
  const isSame = (path: string) => files.has(path) && found.get(path.slice('bin/'.length))?.equals(files.get(path)!)
  return [...paths].find((path) => !isSame(path)) ?? null
}
