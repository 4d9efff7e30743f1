import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { brotliDecompressSync } from 'node:zlib'
import type { Surface } from './surface.js'

const RELEASES = new URL('../fixtures/releases/', import.meta.url)

/** The releases whose promises are tested, oldest first. Each is named by its storage format: '2' is release 0.2. */
export function listReleases(): string[] {
  const entries = readdirSync(RELEASES, { withFileTypes: true }).filter((entry) => entry.isDirectory())
  return entries.map(({ name }) => name).sort((one, other) => Number(one) - Number(other))
}

export function readReleaseSurface(name: string): Surface {
  return JSON.parse(readFileSync(new URL(`${name}/surface.json`, RELEASES), 'utf8')) as Surface
}

/** Puts what a release has written into `dir`: network/, ledgers.hpl, node2.hpb, and what its README lists. */
export async function unpackRelease(name: string, dir: string): Promise<void> {
  await mkdir(dir, { recursive: true })
  const input = brotliDecompressSync(readFileSync(new URL(`${name}/files.tar.br`, RELEASES)))
  const { status, stderr } = spawnSync('tar', ['-x', '--no-same-owner', '-C', dir], { input })
  if (status !== 0) throw new Error(`tar: ${stderr}`)
}
