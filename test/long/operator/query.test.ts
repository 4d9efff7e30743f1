import { execFileSync } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { HotPocketClient } from '../../../src/client/node.ts'
import { adminQuery, type ConsoleLink, type LedgerSummary } from '../../../src/operator/admin-api/index.ts'
import { HAS_BROWSER, openPage } from '../../helpers/browser.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { NEEDS_PYTHON, needs } from '../../helpers/needs.ts'
import { waitUntil } from '../../helpers/wait.ts'

const HOSTILE = '=HYPERLINK("x")<img src=x onerror=alert(1)>\x1b[2J\u202e'
const ENDLESS = 'with recursive n(i) as (select 1 union all select i + 1 from n)'

const CONTRACT = `
from hp_contract import serve

def handle(request, ledger):
    if request.file:
        return request.file["id"]
    if request.read_only:
        return ledger.db.execute("select count(*) from note").fetchone()[0]
    ledger.db.execute("insert into note(text) values (?)", (request.text,))
    ledger.state.set("note/last", {"text": request.text, "big": 2**63 + 1})
    ledger.state.set("other", 1)
    return "." * 100 + "two\\nlines"

serve(handle, migrations=["create table note(id integer primary key, text)"], may_upload=lambda *_: True)
`

const config = { reads: 'on', concurrentreads: 1, readtimeout: 60_000 }
const cluster = await Cluster.start({ nodes: 1, contract: 'echo.sh', config })
const node = cluster.node(0)
const query = (...words: string[]) => callCli(['query', node.dir, ...words])
const rowsOf = (...words: string[]) => callJson<Record<string, unknown>[]>(['query', node.dir, ...words])
const failure = (words: string) => ({ code: 1, stderr: expect.stringContaining(words) })

async function connect(): Promise<HotPocketClient> {
  const client = await HotPocketClient.connect(node.userUrl, { sign: true })
  onCleanup(() => client.close())
  return client
}

const ada = await connect()

describe('an operator', { timeout: 300_000, ...NEEDS_PYTHON }, () => {
  it('reads with SQL what a request has just written, and exports it', async () => {
    expect(await query()).toMatchObject(failure('the state has no database db.sqlite'))
    const project = join(cluster.dir, 'project')
    await callCli(['init', project, '--template', 'python'])
    writeFileSync(join(project, 'bin', 'contract.py'), CONTRACT)
    const json = JSON.parse(readFileSync(join(project, 'contract.json'), 'utf8'))
    // A slow machine must not exceed the template's budget.
    writeFileSync(join(project, 'contract.json'), JSON.stringify({ ...json, budget: 25_000 }))
    expect(await callCli(['deploy', node.dir, project, '--wait', '200'])).toMatchObject({ code: 0 })
    for (const text of [HOSTILE, 'a\0b']) await ada.request(text)
    expect(await rowsOf('select text from note order by id; -- all')).toEqual([{ text: HOSTILE }, { text: 'a\0b' }])
    expect(await rowsOf()).toMatchObject([{ type: 'table', name: 'note' }])
    const table = await query('select text from note', '--limit', '1')
    expect(table).toMatchObject({
      stdout: expect.stringContaining('\\x1b[2J'),
      stderr: expect.stringContaining('more')
    })
    const kinds = "select text, 9007199254740993, -0.5, null, x'00ff', cast(x'ff' as text) from note where id = 1"
    expect((await query(kinds, '--csv')).stdout.split('\r\n')[1]).toBe(
      `"'=HYPERLINK(""x"")<img src=x onerror=alert(1)>\\x1b[2J\\x202e",9007199254740993,-0.5,,"0x00ff","0xff"`
    )
    expect(await rowsOf(`${ENDLESS} select i from n limit 100000`)).toHaveLength(100_000)
  })

  it('lists keys, files and paths', async () => {
    const keys = (await query('--keys', '--prefix', 'note/', '--json')).stdout
    expect(keys).toContain('9223372036854775809')
    expect(JSON.parse(keys)).toMatchObject([{ key: 'note/last', value: { text: 'a\0b' } }])
    const id = await ada.upload(Buffer.from('hello'), '', { name: 'a.txt', type: 'text/plain' })
    expect(await rowsOf('--files')).toEqual([{ id, name: 'a.txt', type: 'text/plain', bytes: 5 }])
    expect(await rowsOf('--paths', '--prefix', 'db')).toMatchObject([{ path: 'db.sqlite', kind: 'file' }])
  })

  it("finds a user's ledgers, and reads the answers in them", async () => {
    const bob = await connect()
    await bob.request('from bob')
    await ada.request('from ada')
    const found = await callJson<LedgerSummary[]>(['ledger', 'ls', node.dir, '--user', bob.publicKey])
    expect(found).toHaveLength(1)
    await cluster.waitUntilSettled()
    const { stdout } = await callCli(['ledger', 'show', `${found[0]?.seq}`, node.dir])
    expect(stdout).toMatch(/"from bob".*"\.{100}two\\nlines"/s)
  })

  it('changes nothing, and reads nothing but the state', async () => {
    const copy = join(cluster.dir, 'copy.sqlite')
    for (const sql of ['delete from note returning id', `vacuum into '${copy}'`, `attach '${copy}' as a`, 'begin'])
      expect(await query(sql), sql).toMatchObject(failure('a query can only read'))
    expect(await query('select 1; delete from note')).toMatchObject(failure('one statement'))
    const outside = join(cluster.dir, 'outside.json')
    writeFileSync(outside, '"private"')
    expect(await query(`select readfile('${outside}')`)).toMatchObject(failure('no such function'))
    for (const path of [outside, '../../outside.json'])
      expect(await query('--db', path), path).toMatchObject(failure('leads out of the state'))
    expect(await rowsOf('select count(*) n from note')).toEqual([{ n: 4 }])
  })

  it('delays neither ledgers nor reads with an endless query, which ends with its caller or its time', async () => {
    const caller = new EventEmitter()
    const begun = once(caller, 'head')
    // This caller stops reading, so its query keeps the only replica that reads may have.
    const reader = { head: () => void caller.emit('head'), rows: async () => void (await once(caller, 'never')) }
    const stuck = adminQuery(node.dir, { sql: `${ENDLESS} select i from n`, seconds: 600 }, reader)
    await Promise.race([begun, stuck])
    await ada.request('meanwhile')
    expect(await ada.read('count')).toBe(5)
    expect(await query(`${ENDLESS} select max(i) from n`, '--timeout', '1')).toMatchObject(failure(' 1 s: '))
    caller.emit('error', new Error('gone'))
    await expect(stuck).rejects.toThrow('gone')
    const both = () => Promise.allSettled([1, 2].map(() => adminQuery(node.dir, {}, { head() {}, rows() {} })))
    await waitUntil('two free places', async () => (await both()).every(({ status }) => status === 'fulfilled'))
    expect(await query('select length(randomblob(900000000))')).toMatchObject(failure('too much memory'))
  })

  it('does the same in the console', needs('Chromium', HAS_BROWSER), async () => {
    const { page, errors } = await openPage()
    const { url } = await callJson<ConsoleLink>(['console', node.dir])
    const press = (name: string) => page.getByRole('button', { name, exact: true }).click()
    const unsigned = await fetch(new URL('/api/v1/state/query', url), { method: 'POST', body: '{}' })
    expect(unsigned.status).toBe(401)
    await page.goto(url)
    await page.getByRole('link', { name: 'Data' }).click()
    await page.getByRole('cell', { name: 'meanwhile' }).waitFor()
    const newest = String((await rowsOf('select max(id) as id from note'))[0]?.id)
    const firstCell = (name: string) => page.locator('tbody tr:first-child').getByRole('cell', { name, exact: true })
    await firstCell('1').waitFor()
    await press('id')
    await press('id')
    await firstCell(newest).waitFor()
    await press('SQL')
    await page.getByLabel('SQL statement').fill('select * from note')
    await press('Run')
    await page.getByRole('cell', { name: '<img src=x onerror=alert(1)>\\u{1b}[2J\\u{202e}' }).waitFor()
    const [download] = await Promise.all([page.waitForEvent('download'), press('Export CSV')])
    expect(readFileSync(await download.path(), 'utf8')).toBe((await query('select * from note', '--csv')).stdout)
    await page.getByLabel('SQL statement').fill('select * from missing')
    await press('Run')
    await page.getByText('no such table: missing').waitFor()
    await press('Keys')
    await page.getByRole('cell', { name: 'note/last' }).waitFor()
    await page.getByRole('link', { name: 'Requests' }).click()
    await page.getByLabel('Search requests').fill(ada.publicKey)
    await press('Search')
    await page.getByText('meanwhile').waitFor()
    expect(errors).toEqual([])
  })
})

describe('the process of a query', { timeout: 120_000 }, () => {
  function ask(dir: string, job: object): unknown[] {
    const program = join(PACKAGE_DIR, 'dist/program/query/main.mjs')
    const lines = execFileSync(process.execPath, [program], { cwd: dir, input: JSON.stringify(job), encoding: 'utf8' })
    return JSON.parse(`[${lines.trim().split('\n').join()}]`)
  }

  function makeState(name: string): string {
    const dir = join(cluster.dir, name)
    for (const folder of ['kv', 'kv.tree', 'hp-files/aa']) mkdirSync(join(dir, 'state', folder), { recursive: true })
    return dir
  }

  it('reads a write-ahead log and a full-text index, and leaves no file', NEEDS_PYTHON, () => {
    const dir = makeState('logged')
    const runPython = (sql: string, end: string) => {
      const script = `import os, sqlite3; db = sqlite3.connect("state/app.db"); db.executescript("${sql}"); ${end}`
      execFileSync('python3', ['-c', script], { cwd: dir })
    }
    const setUp = 'pragma journal_mode = wal; create virtual table t using fts5(a)'
    runPython(`${setUp}; insert into t values ('Zo' || char(235) || ' pays')`, 'os._exit(0)')
    const contents = () => ['app.db', 'app.db-wal'].map((name) => readFileSync(join(dir, 'state', name)))
    const before = [readdirSync(join(dir, 'state')), contents()]
    const job = { database: 'app.db', sql: "select a from t where t match 'pays'" }
    expect(ask(dir, job).slice(1)).toEqual([['Zoë pays'], { isCut: false }])
    expect([readdirSync(join(dir, 'state')), contents()]).toEqual(before)
    symlinkSync('app.db', join(dir, 'state/current.db'))
    expect(ask(dir, { ...job, database: 'current.db' }).slice(1)).toEqual([['Zoë pays'], { isCut: false }])
    runPython('pragma wal_checkpoint(truncate)', 'db.close()')
    expect(ask(dir, job).slice(1)).toEqual([['Zoë pays'], { isCut: false }])
  })

  it('follows no link or name that a contract has aimed out of the state', () => {
    const dir = makeState('linked')
    writeFileSync(join(dir, 'secret'), '0\nkey\t"secret"\n')
    writeFileSync(join(dir, 'state/kv.tree/root'), 'kv1 2\n1\n\t../../secret\n')
    expect(ask(dir, { list: 'keys' }).slice(1)).toEqual([{ error: expect.stringContaining('damaged') }])
    for (const path of ['db.sqlite', 'kv/a.json', `hp-files/aa/${'a'.repeat(32)}.json`])
      symlinkSync(join(dir, 'secret'), join(dir, 'state', path))
    for (const list of ['tables', 'keys', 'files'])
      expect(ask(dir, { list }).at(-1), list).toEqual({ error: expect.stringContaining('leads out of the state') })
  })
})
