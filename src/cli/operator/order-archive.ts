/** Has a backup or an export written: by the node if it runs, and otherwise by the command. */
import { open, rm } from 'node:fs/promises'
import { readPieces, withOpen } from '../../base/util/files.js'
import type { Send } from '../../base/util/send.js'
import { newScratchPath } from '../../config/index.js'
import { AdminError, type AdminPosts, adminPost, adminStreamFile } from '../../operator/admin-api/index.js'
import type { ArchiveTarget } from '../../operator/backup/archive.js'
import type { LedgerProgress } from '../../operator/backup/ledger-frames.js'
import { LONG_TASK_TIMEOUT_MS, runLongTask, withProgress } from './long-task.js'
import { orOffline } from './node-api.js'

const PIECE_BYTES = 1024 * 1024

/** @param signal for a stream that must be cleaned up. Without it, a stop signal ends a streaming command at once. */
export type WriteArchive<T> = (target: ArchiveTarget, signal?: AbortSignal) => Promise<T>

export function orderArchive<P extends '/v1/backup' | '/v1/export'>(
  {
    dir,
    route,
    body,
    json
  }: { dir: string; route: P; body: Omit<AdminPosts[P]['body'], 'path'>; json: boolean | undefined },
  offline: (target: ArchiveTarget, task: LedgerProgress) => Promise<AdminPosts[P]['answer']>
): WriteArchive<AdminPosts[P]['answer']> {
  const progress = { json: json === true }
  const limits = (signal?: AbortSignal) => ({ timeoutMs: LONG_TASK_TIMEOUT_MS, ...(signal && { signal }) })
  const post = (path: string, signal?: AbortSignal) => adminPost(dir, route, { ...body, path }, limits(signal))
  /** Nodes before release 0.10 write only files. */
  const passOnFile = async (send: Send, signal?: AbortSignal) => {
    const path = newScratchPath(dir, 'stdout')
    try {
      const result = await post(path, signal)
      await withOpen(open(path), async (file) => {
        // From here on, even a kill leaves nothing behind.
        await rm(path)
        for await (const piece of readPieces(file, (await file.stat()).size, PIECE_BYTES)) {
          signal?.throwIfAborted()
          await send(piece)
        }
      })
      return result
    } finally {
      await rm(path, { force: true })
    }
  }
  const stream = (send: Send, signal?: AbortSignal) =>
    adminStreamFile(dir, route, body, send, limits(signal)).catch((error: unknown) => {
      if (error instanceof AdminError && error.code === 'not-found') return passOnFile(send, signal)
      throw error
    })
  return (target, signal) =>
    typeof target === 'string'
      ? orOffline(
          () => post(target),
          () => runLongTask(progress, (task) => offline(target, task))
        )
      : orOffline(
          () => stream(target, signal),
          () => withProgress(progress, (onProgress) => offline(target, { onProgress, signal }))
        )
}
