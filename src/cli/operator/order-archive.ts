/** Has a backup or an export written: by the node if it runs, and otherwise by the command. */
import { type AdminPosts, adminPost, adminStreamFile } from '../../operator/admin-api/index.ts'
import type { ArchiveTarget } from '../../operator/backup/archive.ts'
import type { LedgerProgress } from '../../operator/backup/ledger-frames.ts'
import { LONG_TASK_TIMEOUT_MS, runLongTask, withProgress } from './long-task.ts'
import { orOffline } from './node-api.ts'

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
  return (target, signal) =>
    typeof target === 'string'
      ? orOffline(
          () => adminPost(dir, route, { ...body, path: target }, limits()),
          () => runLongTask(progress, (task) => offline(target, task))
        )
      : orOffline(
          () => adminStreamFile(dir, route, body, target, limits(signal)),
          () => withProgress(progress, (onProgress) => offline(target, { onProgress, signal }))
        )
}
