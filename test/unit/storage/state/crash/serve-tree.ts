import type { DirNode, FetchChunks } from '../../../../../src/storage/state/index.ts'
import { BlockSource } from '../../../../../src/storage/state/snapshot/source.ts'
import { chunkOfNode, ROOT_LEVEL } from '../../../../../src/storage/state/tree/chunks.ts'
import { encodeRootChunk, findNode } from '../../../../../src/storage/state/tree/tree.ts'

/** A source that reads its chunks out of a directory which stays as it is. */
export function serveTree(dir: string, tree: DirNode, root: string): FetchChunks {
  return async (wants) => {
    const source = new BlockSource(dir)
    const chunks: (Uint8Array | undefined)[] = []
    for (const want of wants) {
      const node = findNode(tree, want.path)
      if (want.level === ROOT_LEVEL) chunks.push(want.hash === root ? encodeRootChunk(tree) : undefined)
      else if (node?.kind === 'file' && want.level === 0) {
        const bytes = await source.read(want.path, node, want.index)
        chunks.push(bytes === undefined ? undefined : Buffer.from(bytes))
      } else chunks.push(node === undefined ? undefined : await chunkOfNode(node, want))
    }
    source.close()
    return { source: 'directory', chunks }
  }
}
