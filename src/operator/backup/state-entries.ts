/**
 * Writes a pinned state into a backup, in an order that deduplicates well.
 *
 * restic and its like cut a stream into chunks of about a megabyte, and store each changed chunk anew. Uploads have
 * random names, so in the order of names each new one would change another chunk. Files therefore go oldest first,
 * which keeps all that is unchanged together. Their times decide only the order, so a wrong one costs only space.
 */
import { lstatSync } from 'node:fs'
import { Pacer } from '../../base/util/pacer.ts'
import { orElse } from '../../base/util/thrown.ts'
import type { DirNode, FileNode, PinnedState } from '../../storage/state/index.ts'
import type { ArchiveWriter } from './archive.ts'
import { PIECE_BYTES_MAX, writeEntry, writeFileEntry } from './entries.ts'

interface StateSource {
  pinned: PinnedState
  /** The folder from which `pinned` reads. */
  snapshotDir: string
  signal: AbortSignal | undefined
}

function findChangeMs(path: string): number {
  // A commit may have removed the file since it was pinned.
  return orElse(() => lstatSync(path).mtimeMs, Number.MAX_VALUE)
}

export async function writeState(archive: ArchiveWriter, source: StateSource): Promise<void> {
  const files: { path: string; node: FileNode; changedMs: number }[] = []
  const pacer = new Pacer()
  async function writeOutline(prefix: string, dir: DirNode): Promise<void> {
    for (const [name, node] of dir.children) {
      source.signal?.throwIfAborted()
      if (pacer.due()) await pacer.pause()
      const path = prefix + name
      if (node.kind === 'file') files.push({ path, node, changedMs: findChangeMs(`${source.snapshotDir}/${path}`) })
      else if (node.kind === 'link')
        await writeEntry(archive, { kind: 'link', path: `state/${path}`, target: node.target })
      else {
        await writeEntry(archive, { kind: 'dir', path: `state/${path}` })
        await writeOutline(`${path}/`, node)
      }
    }
  }
  await writeOutline('', source.pinned.tree)
  for (const { path, node } of files.sort((a, b) => a.changedMs - b.changedMs)) {
    source.signal?.throwIfAborted()
    const entry = { path: `state/${path}`, bytes: node.size, executable: node.executable }
    await writeFileEntry(archive, entry, readFile(source, path, node))
  }
}

async function* readFile({ pinned, signal }: StateSource, path: string, file: FileNode): AsyncGenerator<Uint8Array> {
  for await (const piece of pinned.read(path, file, PIECE_BYTES_MAX)) {
    signal?.throwIfAborted()
    yield piece
  }
}
