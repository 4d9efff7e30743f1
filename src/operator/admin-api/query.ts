/**
 * The request and the answer of an operator's query on the agreed state. The command and the console's page both read
 * answers with this file, so it imports nothing from Node.js.
 *
 * An export may be far larger than the node should hold or parse while it closes ledgers. An answer is therefore a
 * stream of JSON lines, which the node only passes on: a `QueryHead`, an array of cells for each row, and a `QueryEnd`.
 * An answer without its end is incomplete. An error can take the place of any line, and can follow half of a row.
 */

import { orElse } from '../../base/util/thrown.ts'

export const QUERY_LISTS = ['tables', 'keys', 'files', 'paths', 'jobs'] as const
export const QUERY_SECONDS = { usual: 30, most: 600 }
/** The file of `ledger.db`. */
export const DEFAULT_DATABASE = 'db.sqlite'

export interface QueryRequest {
  /** One statement that only reads. Without it, the answer is `list`. */
  sql?: string | undefined
  /** The database's tables (the default), `ledger.state`, `ledger.files`, all that lies in the state directory, or the jobs. */
  list?: (typeof QUERY_LISTS)[number] | undefined
  /** The SQLite file, as a path in the state. */
  database?: string | undefined
  /** Lists only the keys, paths, or names of files or jobs that begin so. */
  prefix?: string | undefined
  /** The most rows. There is no limit by default. */
  limit?: number | undefined
  /** The query is stopped after this time. */
  seconds?: number | undefined
}

/** `json` is the text of a JSON value, which keeps the digits of a large integer. `hex` is bytes that are no text. */
export type Cell = null | string | number | { json: string } | { hex: string }

export interface QueryHead {
  /** The state is the result of this ledger. */
  seq: number
  columns: string[]
}

/** `isCut` says that `limit` has left rows out. */
export type QueryEnd = { isCut: boolean } | { error: string }

export interface QueryReader {
  head(head: QueryHead): void | Promise<void>
  rows(rows: Cell[][]): void | Promise<void>
}

/** The query has failed, or its answer is incomplete. The message may quote the data. */
export class QueryError extends Error {}

const INCOMPLETE = 'the answer is incomplete, because the connection to the node broke: try again'

/** Yields the complete lines that each chunk ends. */
export async function* splitLines(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string[]> {
  const decoder = new TextDecoder()
  let rest = ''
  try {
    for await (const chunk of chunks) {
      const lines = decoder.decode(chunk, { stream: true }).split('\n')
      lines[0] = rest + lines[0]
      rest = lines.pop() as string
      yield lines
    }
  } catch (cause) {
    throw new QueryError(INCOMPLETE, { cause })
  }
}

/** Hands an answer to `reader` as it arrives. Returns whether `limit` has left rows out. @throws QueryError */
export async function readQueryAnswer(chunks: AsyncIterable<Uint8Array>, reader: QueryReader): Promise<boolean> {
  let isBroken = false
  let isCut: boolean | null = null
  for await (const lines of splitLines(chunks)) {
    const rows: Cell[][] = []
    for (const line of lines) {
      // What follows the end does not count: the node may have stopped a query that had just finished.
      if (isCut !== null) break
      const parsed = orElse((): QueryHead | Cell[] | QueryEnd => JSON.parse(line), null)
      if (parsed === null) isBroken = true
      else if (Array.isArray(parsed)) rows.push(parsed)
      else if ('error' in parsed) throw new QueryError(parsed.error)
      else if ('columns' in parsed) await reader.head(parsed)
      else isCut = parsed.isCut
    }
    if (rows.length > 0) await reader.rows(rows)
  }
  if (isCut === null || isBroken) throw new QueryError(INCOMPLETE)
  return isCut
}
