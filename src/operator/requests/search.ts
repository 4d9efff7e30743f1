/** Finds users' requests in a node's kept ledgers, or in an exported file. Both read each ledger that ran inputs. */

import { LedgerLogs } from '../../base/logs/index.ts'
import type { Ledger } from '../../base/model/index.ts'
import { CLOCK_KEY } from '../../base/model/jobs.ts'
import { workOf } from '../../base/model/retry.ts'
import { contractPaths } from '../../config/index.ts'
import { type SharedLedgers, visitBusy } from '../../storage/ledger/index.ts'
import { IntegrationStore } from '../../users/integrations/store.ts'
import { REQUESTS_LISTED, type RequestRow, type RequestSearch, type RequestsFound } from '../admin-api/request-list.ts'
import type { ArchiveSource } from '../backup/archive.ts'
import { type ReadOptions, readExportedLedgers } from '../backup/ledger-file.ts'
import type { ExecutedLedger } from './rows.ts'

/** One search reads no more than this, so that its caller can give up, and a long history cannot occupy the node. */
const SEARCHED = { bytes: 8 * 1024 * 1024, ms: 2000 }
/** The characters of a text, and of all rows as JSON, in a node's answer. A file is read by the command, which cuts nothing. */
const ANSWER = { textLength: 4096, length: 2 * 1024 * 1024 }

/** The decoders bring the library for BSON, which would cost every node memory and time at its start. */
const loadRows = () => import('./rows.ts')

/** @param dir the node's directory, which has the contract's logs */
export async function searchRequests(store: SharedLedgers, dir: string, search: RequestSearch): Promise<RequestsFound> {
  const { from, count = REQUESTS_LISTED.usual, after = 0, user = '' } = search
  const { rowsOf } = await loadRows()
  const config = store.getGenesis()?.config ?? {}
  const logs = new LedgerLogs(contractPaths(dir).log)
  const requests: RequestRow[] = []
  // The names are only a help, so a damaged file must not hide the requests.
  const integrations = (await IntegrationStore.open(dir).catch(() => null))?.list() ?? []
  const names = new Map(integrations.map(({ publicKey, name }) => [publicKey, { integration: name }]))
  let deadline = performance.now() + SEARCHED.ms
  let hasReadLogs = false
  try {
    let bytes = 0
    let length = 0
    let isFirst = true
    for await (const visit of visitBusy(store, { from: from?.ledger ?? Infinity, to: after + 1 }, 'own')) {
      const { seq } = visit
      const isLate = !isFirst && performance.now() > deadline
      if (bytes >= SEARCHED.bytes || isLate) return { requests, next: { ledger: seq } }
      isFirst = false
      const ledger = await visit.ledger()
      if (ledger === null) continue
      for (const { content } of workOf(ledger)) bytes += content.length
      if (!workOf(ledger).some((input) => input.user !== CLOCK_KEY && input.user.startsWith(user))) continue
      const { next, outputs } = await visit.outcome()
      const lines = await logs.linesOf(seq, ledger.hash)
      // Many short lines cost time and few bytes. The way to the first of them is not counted, so that a search gets on.
      if (!hasReadLogs) deadline = performance.now() + SEARCHED.ms
      hasReadLogs = true
      for (const { content } of outputs ?? []) bytes += content.length
      for (const { text } of lines) bytes += text.length
      const limits = { from: seq === from?.ledger ? from.index : undefined, textLength: ANSWER.textLength }
      for (const row of rowsOf({ ledger, config, next, outputs, lines }, search, limits)) {
        if (requests.length === count || length >= ANSWER.length)
          return { requests, next: { ledger: seq, index: row.index } }
        length += JSON.stringify(row).length
        requests.push({ ...row, ...names.get(row.user) })
      }
    }
    const isIncomplete = (store.older.awaited?.last ?? 0) > after
    return { requests, next: null, ...(isIncomplete && { awaitedBefore: store.first() }) }
  } finally {
    await logs.close()
  }
}

/** Verifies the whole file before it returns anything. A file holds no logs. @throws ArchiveError */
export async function searchExportedRequests(source: ArchiveSource, search: RequestSearch, options: ReadOptions) {
  const { from, count = REQUESTS_LISTED.usual } = search
  const { rowsOf } = await loadRows()
  let found: RequestRow[] = []
  const add = (executed: Omit<ExecutedLedger, 'lines'>): void => {
    if (executed.ledger.header.seq > (from?.ledger ?? Infinity)) return
    const rows = [...rowsOf({ ...executed, lines: [] }, search, { textLength: Infinity })]
    for (const row of rows.reverse()) found.push(row)
    if (found.length > 2 * count) found = found.slice(-count - 1)
  }
  let last: { ledger: Ledger; config: ExecutedLedger['config'] } | undefined
  const report = await readExportedLedgers(source, options, ({ ledger, outputsBefore }, { config }) => {
    if (last !== undefined) add({ ...last, next: ledger.header, outputs: outputsBefore })
    last = { ledger, config }
  })
  if (last !== undefined) add({ ...last, next: null, outputs: null })
  return { requests: found.slice(-count).reverse(), hasMore: found.length > count, report }
}
