/** Lets the process of src/operator/query find what a dry run's execution has changed. */
import { mkdir, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { messageOf } from '../../base/util/thrown.ts'
import type { Cell } from '../../operator/admin-api/query.ts'
import type { DataChange, FileChange } from '../../operator/query/changes.ts'
import { readFromProcess } from '../../operator/query-process.ts'
import type { DirNode, StateStore, TreeNode } from '../../storage/state/index.ts'

export type { DataChange }

const contentOf = (node?: TreeNode) => node && `${node.kind} ${node.kind === 'link' ? node.target : node.hash}`
const isEmptyFolder = (node?: TreeNode) => node?.kind === 'dir' && [...node.children].length === 0

/** The path of an empty folder ends with a slash. A file's mode is listed apart from its content, which a database may explain. */
function* listDiffering(old: TreeNode | undefined, now: TreeNode | undefined, path = ''): Generator<FileChange> {
  if (old?.kind === 'file' && now?.kind === 'file' && old.executable !== now.executable)
    yield { path: `${path} (its mode)`, kind: 'changed' }
  if (contentOf(old) === contentOf(now)) return
  const [was, is] = [old, now].map((node) => node !== undefined && node.kind !== 'dir')
  if (was || is) yield { path, kind: was && is ? 'changed' : was ? 'deleted' : 'added' }
  if (old?.kind !== now?.kind && (isEmptyFolder(old) || isEmptyFolder(now)))
    yield { path: `${path}/`, kind: isEmptyFolder(old) ? 'deleted' : 'added' }
  const [before, after] = [old, now].map((node) => new Map<string, TreeNode>(node?.kind === 'dir' ? node.children : []))
  for (const name of new Set([...(before?.keys() ?? []), ...(after?.keys() ?? [])]))
    yield* listDiffering(before?.get(name), after?.get(name), join(path, name))
}

/** Compares the state directory, in which no program may run any more, with the committed state. */
export async function countChanges(
  state: Pick<StateStore, 'writeBack' | 'snapshotDir' | 'stateDir'>,
  trees: { before: DirNode; after: DirNode },
  workDir: string,
  signal: AbortSignal
): Promise<DataChange[]> {
  const differing = [...listDiffering(trees.before, trees.after)]
  if (differing.length === 0) return []
  await state.writeBack()
  for (const [side, files] of Object.entries({ before: state.snapshotDir, after: state.stateDir })) {
    await mkdir(join(workDir, side))
    await symlink(files, join(workDir, side, 'state'))
  }
  const changes: DataChange[] = []
  const rows = (given: Cell[][]) => {
    for (const [json] of given) changes.push(JSON.parse(json as string))
  }
  try {
    await readFromProcess({ seq: 0, differing }, workDir, { head() {}, rows }, signal)
    return changes
  } catch (error) {
    signal.throwIfAborted()
    return [{ of: 'unknown', name: 'the data', reason: messageOf(error) }]
  }
}
