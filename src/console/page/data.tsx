/** The console's Data view: SQL, keys, files and jobs of the agreed state, as a table or as a download. */
import { useState } from 'preact/hooks'
import { type Cell, DEFAULT_DATABASE, type QueryHead, type QueryRequest } from '../../admin/query.js'
import { createExporter, distinctNames, type ExportFormat, textOfCell } from '../../admin/query-export.js'
import { formatCount } from '../../base/format.js'
import type { Snapshot } from '../types.js'
import { Card, type Column, SignInHint, Table, Toggle, useAction, visible } from './parts.js'
import { query } from './requests.js'

const SOURCES = { SQL: null, Keys: 'keys', Files: 'files', Paths: 'paths', Jobs: 'jobs' } as const
const SHOWN = { rows: 200, cellLength: 1000 }

interface Result {
  columns: string[]
  rows: (string | null)[][]
}

function shorten(cell: Cell): string | null {
  const text = cell === null ? null : textOfCell(cell)
  return text !== null && text.length > SHOWN.cellLength ? `${text.slice(0, SHOWN.cellLength)}…` : text
}

async function fetchRows(request: QueryRequest): Promise<Result & QueryHead & { isCut: boolean }> {
  let head: QueryHead = { seq: 0, columns: [] }
  const rows: Result['rows'] = []
  const isCut = await query(
    { ...request, limit: SHOWN.rows },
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

function Rows({ columns, rows }: Result) {
  const show = (text: string | null | undefined) => (typeof text === 'string' ? visible(text) : <i>NULL</i>)
  const shown = distinctNames(columns.map(visible)).map(
    (title, index): Column<Result['rows'][number]> => [title, (row) => show(row[index]), 'cell']
  )
  return <Table rows={rows} columns={shown} keyOf={(row) => row} empty="No rows." />
}

export function Data({ details }: Snapshot) {
  const [list, setList] = useState<(typeof SOURCES)[keyof typeof SOURCES]>(null)
  const [sql, setSql] = useState('')
  const [database, setDatabase] = useState(DEFAULT_DATABASE)
  const [prefix, setPrefix] = useState('')
  const [result, setResult] = useState<Result | null>(null)
  const [notice, run] = useAction()
  if (details === null) {
    return (
      <Card title="Data">
        <SignInHint to="read the contract’s data" />
      </Card>
    )
  }
  const request: QueryRequest = list === null ? { database, sql: sql.trim() || undefined } : { list, prefix }
  const submit = (event: Event): void => {
    event.preventDefault()
    setResult(null)
    run(async () => {
      const found = await fetchRows(request)
      setResult(found)
      const more = found.isCut ? ' There are more, which an export includes.' : ''
      return `${formatCount(found.rows.length, 'row')}, in the state after ledger ${found.seq}.${more}`
    })
  }
  const tools = Object.entries(SOURCES).map(([label, source]) => (
    <Toggle key={label} label={label} isOn={list === source} set={() => setList(source)} />
  ))
  return (
    <Card title="Data" tools={tools}>
      <form class="query" onSubmit={submit}>
        {list === null && (
          <textarea
            aria-label="SQL statement"
            placeholder="select … (leave this empty to list the tables)"
            rows={3}
            spellcheck={false}
            value={sql}
            onInput={({ currentTarget }) => setSql(currentTarget.value)}
          />
        )}
        <input
          aria-label={list === null ? 'Database' : 'Prefix'}
          placeholder={list === null ? 'Database' : 'Prefix'}
          value={list === null ? database : prefix}
          onInput={({ currentTarget }) => (list === null ? setDatabase : setPrefix)(currentTarget.value)}
        />
        <button type="submit">Run</button>
        {(['csv', 'json'] as const).map((format) => (
          <button key={format} type="button" onClick={() => run(() => download(request, format))}>
            Export {format.toUpperCase()}
          </button>
        ))}
      </form>
      {notice}
      {result !== null && <Rows {...result} />}
    </Card>
  )
}
