/** Answers a query without a running node: from a backup, or from the directory of a stopped node. */

import { symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { inDraftFolder } from '../../base/system/drafts.ts'
import { QUERY_SECONDS, type QueryReader, type QueryRequest } from '../../operator/admin-api/query.ts'
import { parseBody, QUERY } from '../../operator/admin-api/requests.ts'
import { extractState, type StoredState, withStoppedState } from '../../operator/backup/stored-state.ts'
import { checkRequest } from '../../operator/queries.ts'
import { describeOverdue, readFromProcess } from '../../operator/query-process.ts'
import { withInputFile } from '../named-file.ts'
import { printNote } from '../terminal/output.ts'
import { inWorkFolder } from '../work-folder.ts'
import { untilSignal } from './long-task.ts'

type Work = (folder: string, signal: AbortSignal) => Promise<boolean>

function inPrivateFolder(request: QueryRequest, work: Work): Promise<boolean> {
  checkRequest(parseBody(QUERY, request))
  // A killed query leaves a whole state behind, which the next one removes.
  return untilSignal((signal) =>
    inWorkFolder('query-state', (folder) => inDraftFolder(folder, () => work(folder, signal), /\w{6}$/))
  )
}

async function ask(
  folder: string,
  { seq }: StoredState,
  request: QueryRequest,
  reader: QueryReader,
  stop: AbortSignal
) {
  const { seconds = QUERY_SECONDS.usual } = request
  const deadline = new AbortController()
  const timer = setTimeout(() => deadline.abort(new Error(describeOverdue(seconds))), seconds * 1000)
  const signal = AbortSignal.any([stop, deadline.signal])
  return await readFromProcess({ ...request, seq }, folder, reader, signal).finally(() => clearTimeout(timer))
}

/** Returns whether the limit has left rows out. The path `-` is standard input. */
export function queryBackup(
  path: string,
  identities: string[],
  request: QueryRequest,
  reader: QueryReader
): Promise<boolean> {
  return withInputFile(path, (file) =>
    inPrivateFolder(request, async (folder, signal) =>
      ask(folder, await extractState(file, folder, signal, identities), request, reader, signal)
    )
  )
}

/** Returns whether the limit has left rows out. */
export function queryStopped(dir: string, request: QueryRequest, reader: QueryReader): Promise<boolean> {
  return inPrivateFolder(request, (folder, signal) =>
    withStoppedState(dir, async (state) => {
      const later = state.hasLaterResult ? ', without a later result that it has not seen agreed' : ''
      printNote(`the node is not running: this is its state after ledger ${state.seq}${later}`)
      await symlink(state.stateDir, join(folder, 'state'))
      return await ask(folder, state, request, reader, signal)
    })
  )
}
