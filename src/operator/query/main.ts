/**
 * The process that answers one query of an operator. src/operator/queries.ts starts it in the folder above a replica of
 * the agreed state, so `state/` is that replica, as it is for a contract. It reads a `QueryJob` from standard input, and
 * writes the lines of src/operator/admin-api/query.ts to standard output.
 *
 * It is a process of its own, so that no query can take the node's event loop or memory, and so that it can be killed.
 * A command starts it likewise on the state of a backup or a stopped node.
 * Nothing here opens a file for writing, or reads one outside `state/`.
 */
import fs from 'node:fs'
import { constants, setPriority } from 'node:os'
import { messageOf } from '../../base/util/thrown.ts'
import { type Cell, DEFAULT_DATABASE, type QueryEnd, type QueryHead, type QueryRequest } from '../admin-api/query.ts'
import { type FileChange, listChanges } from './changes.ts'
import { listFiles, listJobs, listKeys, listPaths } from './lists.ts'
import { runSql } from './sql.ts'
import type { Rows } from './state-paths.ts'

export interface QueryJob extends QueryRequest {
  seq: number
  /** In place of a query, compares two states that differ in these files: see changes.ts. */
  differing?: FileChange[]
}

const FLUSH_CHARACTERS = 64 * 1024
const TABLES = `select type, name, sql from sqlite_schema
  where type in ('table', 'view') and name not glob 'sqlite_*' order by name`

let unsent = ''

/** The write blocks while the reader is behind, so that no rows pile up in memory. */
function flush(): void {
  const bytes = Buffer.from(unsent)
  unsent = ''
  for (let at = 0; at < bytes.length;) at += fs.writeSync(1, bytes, at)
}

function send(line: QueryHead | Cell[] | QueryEnd): void {
  unsent += `${JSON.stringify(line)}\n`
  if (unsent.length >= FLUSH_CHARACTERS) flush()
}

/** When processor time or memory is short, the node and its contract come first. */
function yieldToLedgers(): void {
  try {
    setPriority(constants.priority.PRIORITY_BELOW_NORMAL)
    fs.writeFileSync('/proc/self/oom_score_adj', '1000')
  } catch {
    // Not every system allows it.
  }
}

async function open({ sql, list, prefix = '', database = DEFAULT_DATABASE }: QueryRequest): Promise<Rows> {
  if (list === 'keys') return listKeys(prefix)
  if (list === 'files') return listFiles(prefix)
  if (list === 'jobs') return listJobs(prefix)
  if (list === 'paths') return listPaths(prefix)
  return await runSql(database, sql ?? TABLES)
}

async function answer(job: QueryJob): Promise<QueryEnd> {
  const { columns, rows } = await (job.differing ? listChanges(job.differing) : open(job))
  send({ seq: job.seq, columns })
  let count = 0
  for (const row of rows) {
    if (count++ === job.limit) return { isCut: true }
    send(row)
  }
  return { isCut: false }
}

yieldToLedgers()
send(await answer(JSON.parse(fs.readFileSync(0, 'utf8'))).catch((error: unknown) => ({ error: messageOf(error) })))
flush()
