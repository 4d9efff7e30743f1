/** The console's Data view: tables, SQL, keys, files and jobs of the agreed state, as a table or as a download. */
import { useEffect, useState } from 'preact/hooks'
import { formatCount } from '../../../base/util/format.js'
import { Mutex } from '../../../base/util/mutex.js'
import { type Cell, DEFAULT_DATABASE, type QueryHead, type QueryRequest } from '../../admin-api/query.js'
import { createExporter, distinctNames, type ExportFormat, textOfCell } from '../../admin-api/query-export.js'
import type { Snapshot } from '../types.js'
import { Card, type Column, Notice, type Order, SignInHint, Table, Toggle, useAction, visible } from './parts.js'
import { query } from './requests.js'

const SOURCES = { Tables: 'tables', SQL: null, Keys: 'keys', Files: 'files', Paths: 'paths', Jobs: 'jobs' } as const
const PAGE_ROWS = 50
const SHOWN = { rows: 200, cellLength: 1000 }

interface Result {
  columns: string[]
  rows: (string | null)[][]
}

type Found = Result & QueryHead & { isCut: boolean }

function shorten(cell: Cell): string | null {
  const text = cell === null ? null : textOfCell(cell)
  return text !== null && text.length > SHOWN.cellLength ? `${text.slice(0, SHOWN.cellLength)}…` : text
}

async function fetchRows(request: QueryRequest): Promise<Found> {
  let head: QueryHead = { seq: 0, columns: [] }
  const rows: Result['rows'] = []
  const isCut = await query(
    { limit: SHOWN.rows, ...request },
    {
      head(given) {
        head = given
      },
      rows(given) {
        for (const cells of given) rows.push(cells.map(shorten))
      }
    }
  )
  return { ...head, rows, isCut }
}

/** The browser saves the file only once it is complete. */
async function download(request: QueryRequest, format: ExportFormat): Promise<string> {
  const parts: string[] = []
  const exporter = createExporter(format, (text) => void parts.push(text))
  await query(request, exporter)
  await exporter.end()
  const name = `${request.list ?? 'query'}.${format}`
  const href = URL.createObjectURL(new Blob(parts, { type: 'application/octet-stream' }))
  Object.assign(document.createElement('a'), { href, download: name }).click()
  // Some browsers read the address only after the click has returned.
  setTimeout(() => URL.revokeObjectURL(href), 60_000)
  return `All rows are in ${name}.`
}

function Rows({ columns, rows, sorting }: Result & Pick<Parameters<typeof Table>[0], 'sorting'>) {
  const show = (text: string | null | undefined) => (typeof text === 'string' ? visible(text) : <i>NULL</i>)
  const shown = distinctNames(columns.map(visible)).map(
    (title, index): Column<Result['rows'][number]> => [title, (row) => show(row[index]), 'cell']
  )
  return <Table rows={rows} columns={shown} keyOf={(row) => row} empty="No rows." sorting={sorting} />
}

function Exports({ request }: { request: QueryRequest }) {
  const [notice, run] = useAction()
  return (
    <>
      {(['csv', 'json'] as const).map((format) => (
        <button key={format} type="button" onClick={() => run(() => download(request, format))}>
          Export {format.toUpperCase()}
        </button>
      ))}
      {notice}
    </>
  )
}

/** The node runs few queries at once, so quick clicks wait for each other here, and only the last one is asked. */
const queries = new Mutex()

/** Fetches the rows of a request whenever it, or `attempt`, changes. The last rows stay until then. */
function useRows(request: QueryRequest | null, attempt = 0): Found | Error | null {
  const [found, setFound] = useState<Found | Error | null>(null)
  useEffect(() => {
    let isActive = true
    const show = (value: Found | Error) => isActive && setFound(value)
    void queries.run(async () => isActive && request !== null && fetchRows(request).then(show, show))
    return () => {
      isActive = false
    }
  }, [JSON.stringify(request), attempt])
  return found
}

function TableRows({ database, table }: { database: string; table: string }) {
  const [order, setOrder] = useState<Order | null>(null)
  const [offset, setOffset] = useState(0)
  const orderBy =
    order === null ? '' : ` order by ${order.column + 1}${order.direction === 'descending' ? ' desc' : ''}`
  const sql = `select * from "${table.replaceAll('"', '""')}"${orderBy}`
  const found = useRows({ database, sql: `${sql} limit ${PAGE_ROWS + 1} offset ${offset}`, limit: PAGE_ROWS })
  if (found === null) return <p class="empty">Loading…</p>
  if (found instanceof Error) return <Notice tone="bad" text={found.message} />
  const set = (chosen: Order): void => {
    setOrder(chosen)
    setOffset(0)
  }
  const range =
    found.rows.length === 0 ? 'The state' : `Rows ${offset + 1} to ${offset + found.rows.length}, in the state`
  return (
    <>
      <Rows {...found} sorting={{ order, set }} />
      <footer>
        <span class="plain">{`${range} after ledger ${found.seq}`}</span>
        <div class="tools">
          <button type="button" disabled={offset === 0} onClick={() => setOffset(offset - PAGE_ROWS)}>
            Previous
          </button>
          <button type="button" disabled={!found.isCut} onClick={() => setOffset(offset + PAGE_ROWS)}>
            Next
          </button>
          <Exports request={{ database, sql }} />
        </div>
      </footer>
    </>
  )
}

function Tables({ database }: { database: string }) {
  const found = useRows({ database, list: 'tables', limit: 10_000 })
  const [chosen, choose] = useState<string | null>(null)
  if (found === null) return <p class="empty">Loading…</p>
  if (found instanceof Error)
    return (
      <Notice
        tone="plain"
        text={`No tables can be shown: ${found.message}. Keys, Files and Paths have the other data.`}
      />
    )
  const names = found.rows.map(([, name]) => String(name))
  const table = chosen ?? names[0]
  if (table === undefined) return <p class="empty">The database has no tables.</p>
  return (
    <>
      <div class="tools query">
        {names.map((name) => (
          <Toggle key={name} label={visible(name)} isOn={name === table} set={() => choose(name)} />
        ))}
      </div>
      <TableRows key={table} database={database} table={table} />
    </>
  )
}

/** A list is shown at once, and SQL when the operator runs it. */
function Query({ list, database }: { list: QueryRequest['list'] | null; database: string }) {
  const [text, setText] = useState('')
  const request: QueryRequest = list === null ? { database, sql: text.trim() || undefined } : { list, prefix: text }
  const [asked, ask] = useState({ request: list === null ? null : request, attempt: 0 })
  const found = useRows(asked.request, asked.attempt)
  const submit = (event: Event): void => {
    event.preventDefault()
    ask({ request, attempt: asked.attempt + 1 })
  }
  const onInput = ({ currentTarget }: { currentTarget: { value: string } }) => setText(currentTarget.value)
  const describe = ({ rows, seq, isCut }: Found): string =>
    `${formatCount(rows.length, 'row')}, in the state after ledger ${seq}.${isCut ? ' There are more, which an export includes.' : ''}`
  return (
    <>
      <form class="query" onSubmit={submit}>
        {list === null ? (
          <textarea
            aria-label="SQL statement"
            placeholder="select …"
            rows={3}
            spellcheck={false}
            value={text}
            onInput={onInput}
          />
        ) : (
          <input aria-label="Prefix" placeholder="Prefix" value={text} onInput={onInput} />
        )}
        <button type="submit">Run</button>
        <Exports request={request} />
      </form>
      {found === null && asked.request !== null && <p class="empty">Loading…</p>}
      {found instanceof Error && <Notice tone="bad" text={found.message} />}
      {found !== null && !(found instanceof Error) && (
        <>
          <Notice tone="good" text={describe(found)} />
          <Rows {...found} />
        </>
      )}
    </>
  )
}

export function Data({ details }: Snapshot) {
  const [list, setList] = useState<(typeof SOURCES)[keyof typeof SOURCES]>('tables')
  const [database, setDatabase] = useState(DEFAULT_DATABASE)
  if (details === null) {
    return (
      <Card title="Data">
        <SignInHint to="read the contract’s data" />
      </Card>
    )
  }
  const tools = (
    <>
      {(list === null || list === 'tables') && (
        <input
          aria-label="Database"
          title="The SQLite file, as a path in the state"
          defaultValue={database}
          onChange={({ currentTarget }) => setDatabase(currentTarget.value.trim() || DEFAULT_DATABASE)}
        />
      )}
      {Object.entries(SOURCES).map(([label, source]) => (
        <Toggle key={label} label={label} isOn={list === source} set={() => setList(source)} />
      ))}
    </>
  )
  return (
    <Card title="Data" tools={tools}>
      {list === 'tables' ? (
        <Tables key={database} database={database} />
      ) : (
        <Query key={list} list={list} database={database} />
      )}
    </Card>
  )
}
