/** The console's Data view: tables, SQL, keys, files and jobs of the agreed state, as a table or as a download. */
import { useState } from 'preact/hooks'
import { formatCount } from '../../../base/util/format.ts'
import {
  type Cell,
  DEFAULT_DATABASE,
  type QueryHead,
  type QueryReader,
  type QueryRequest
} from '../../admin-api/query.ts'
import { createExporter, distinctNames, type ExportFormat, textOfCell } from '../../admin-api/query-export.ts'
import type { Snapshot } from '../types.ts'
import { Loaded, useData, useKept } from './loading.tsx'
import {
  Button,
  Card,
  type Column,
  Notice,
  type Order,
  SignInHint,
  Table,
  Toggle,
  useAction,
  visible,
  visibleLines
} from './parts.tsx'
import { query } from './requests.ts'

const SOURCES = { Tables: 'tables', SQL: null, Keys: 'keys', Files: 'files', Paths: 'paths', Jobs: 'jobs' } as const
const PAGE_ROWS = 50
const SHOWN = { rows: 200, cellLength: 1000 }

/** Each query starts a process on the node, so a view that follows the state asks seldom. */
const REFRESH_MS = { rows: 3000, tables: 15_000 }

interface Found extends QueryHead {
  rows: (string | null)[][]
  isCut: boolean
  /** The root of the node's state when the query was sent. */
  root: string
}

function shorten(cell: Cell): string | null {
  const text = cell === null ? null : textOfCell(cell)
  return text !== null && text.length > SHOWN.cellLength ? `${text.slice(0, SHOWN.cellLength)}…` : text
}

async function fetchRows(request: QueryRequest, root: string, signal: AbortSignal): Promise<Found> {
  let head: QueryHead = { seq: 0, columns: [] }
  const rows: Found['rows'] = []
  const reader: QueryReader = {
    head(given) {
      head = given
    },
    rows(given) {
      for (const cells of given) rows.push(cells.map(shorten))
    }
  }
  const isCut = await query({ limit: SHOWN.rows, ...request }, reader, signal)
  return { ...head, rows, isCut, root }
}

/** Loads the rows again whenever the state has changed. */
const useLiveRows = (request: QueryRequest, root: string, refreshMs: number) =>
  useData<Found>({
    key: ['rows', request],
    load: (signal) => fetchRows(request, root, signal),
    refreshMs: (found) => found.root !== root && refreshMs
  })

/** The browser saves the file only once it is complete. */
async function download(request: QueryRequest, stem: string, format: ExportFormat): Promise<string> {
  const parts: string[] = []
  const exporter = createExporter(format, (text) => void parts.push(text))
  await query(request, exporter)
  await exporter.end()
  const name = `${stem}-${new Date().toLocaleString('sv').replace(/\D+/g, '-')}.${format}`
  const href = URL.createObjectURL(new Blob(parts, { type: 'application/octet-stream' }))
  Object.assign(document.createElement('a'), { href, download: name }).click()
  // Some browsers read the address only after the click has returned.
  setTimeout(() => URL.revokeObjectURL(href), 60_000)
  return `All rows are in ${name}.`
}

function Rows({ columns, rows, sorting }: Found & Pick<Parameters<typeof Table>[0], 'sorting'>) {
  const show = (text: string | null | undefined) => (typeof text === 'string' ? visibleLines(text) : <i>NULL</i>)
  const shown = distinctNames(columns.map(visible)).map(
    (title, index): Column<Found['rows'][number]> => [title, (row) => show(row[index]), 'cell']
  )
  return <Table rows={rows} columns={shown} keyOf={(row) => row} empty="No rows." sorting={sorting} />
}

function Exports({ request, name }: { request: QueryRequest; name: string }) {
  const [notice, run] = useAction()
  return (
    <>
      <Button label="Export CSV" onClick={() => run(() => download(request, name, 'csv'))} />
      <Button label="Export JSON" onClick={() => run(() => download(request, name, 'json'))} />
      {notice}
    </>
  )
}

interface Place {
  database: string
  root: string
}

function TableRows({ database, root, table }: Place & { table: string }) {
  const [order, setOrder] = useState<Order | null>(null)
  const [offset, setOffset] = useState(0)
  const orderBy =
    order === null ? '' : ` order by ${order.column + 1}${order.direction === 'descending' ? ' desc' : ''}`
  const sql = `select * from "${table.replaceAll('"', '""')}"${orderBy}`
  const page = { database, sql: `${sql} limit ${PAGE_ROWS + 1} offset ${offset}`, limit: PAGE_ROWS }
  const data = useLiveRows(page, root, REFRESH_MS.rows)
  const set = (chosen: Order): void => {
    setOrder(chosen)
    setOffset(0)
  }
  const describe = ({ rows: { length }, seq }: Found): string =>
    `${length === 0 ? 'The state' : `Rows ${offset + 1} to ${offset + length}, in the state`} after ledger ${seq}`
  return (
    <>
      <Loaded data={data}>{(found) => <Rows {...found} sorting={{ order, set }} />}</Loaded>
      <footer>
        <span class="plain">{data.value && describe(data.value)}</span>
        <div class="tools">
          <Button label="Previous" disabled={offset === 0} onClick={() => setOffset(offset - PAGE_ROWS)} />
          <Button label="Next" disabled={!data.value?.isCut} onClick={() => setOffset(offset + PAGE_ROWS)} />
          <Exports request={{ database, sql }} name={table} />
        </div>
      </footer>
    </>
  )
}

function Tables({ database, root }: Place) {
  const data = useLiveRows({ database, list: 'tables', limit: 10_000 }, root, REFRESH_MS.tables)
  const [chosen, choose] = useKept<string | null>(`table of ${database}`, null)
  const show = ({ rows }: Found) => {
    const names = rows.map(([, name]) => String(name))
    const table = names.find((name) => name === chosen) ?? names[0]
    if (table === undefined) return <p class="empty">The database has no tables.</p>
    return (
      <>
        <div class="tools query">
          {names.map((name) => (
            <Toggle key={name} label={visible(name)} isOn={name === table} set={() => choose(name)} />
          ))}
        </div>
        <TableRows key={table} database={database} root={root} table={table} />
      </>
    )
  }
  return (
    <>
      <Loaded data={data}>{show}</Loaded>
      {data.state === 'failed' && <p class="empty">Keys, Files and Paths have the data outside a database.</p>}
    </>
  )
}

function Answer({ request, turn, root }: { request: QueryRequest; turn: number; root: string }) {
  const data = useData({ key: ['query', request, turn], load: (signal) => fetchRows(request, root, signal) })
  const describe = ({ rows, seq, isCut }: Found): string =>
    `${formatCount(rows.length, 'row')}, in the state after ledger ${seq}.${isCut ? ' There are more, which an export includes.' : ''}`
  return (
    <Loaded data={data} busy="The query is running…">
      {(found) => (
        <>
          <Notice tone="good" text={describe(found)} />
          <Rows {...found} />
        </>
      )}
    </Loaded>
  )
}

/** A list is shown at once, and SQL when the operator runs it. */
function Query({ list, database, root }: Place & { list: QueryRequest['list'] | null }) {
  const [text, setText] = useKept(`text of ${list}`, '')
  const request: QueryRequest = list === null ? { database, sql: text.trim() || undefined } : { list, prefix: text }
  const [asked, ask] = useState(list === null ? null : { request, turn: 0 })
  const submit = (event: Event): void => {
    event.preventDefault()
    ask({ request, turn: (asked?.turn ?? 0) + 1 })
  }
  const onInput = ({ currentTarget }: { currentTarget: { value: string } }) => setText(currentTarget.value)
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
        <Exports key={asked?.turn} request={request} name={list ?? 'query'} />
      </form>
      {asked !== null && <Answer {...asked} root={root} />}
    </>
  )
}

export function Data({ details }: Snapshot) {
  const [source, setSource] = useKept<keyof typeof SOURCES>('source', 'Tables')
  const [database, setDatabase] = useKept<string>('database', DEFAULT_DATABASE)
  const list = SOURCES[source]
  if (details === null) return <SignInHint to="read the contract’s data" card="Data" />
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
      {(Object.keys(SOURCES) as (typeof source)[]).map((label) => (
        <Toggle key={label} label={label} isOn={label === source} set={() => setSource(label)} />
      ))}
    </>
  )
  return (
    <Card title="Data" tools={tools}>
      {list === 'tables' ? (
        <Tables key={database} database={database} root={details.stateRoot} />
      ) : (
        <Query key={`${list} ${database}`} list={list} database={database} root={details.stateRoot} />
      )}
    </Card>
  )
}
