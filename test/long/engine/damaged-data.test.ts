// A migration destroys data. The dry run must show that, and the manual's recipe must bring the data back.
import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { hashState } from '../../../src/storage/state/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { Section } from '../../helpers/manual.ts'
import { NEEDS_PYTHON } from '../../helpers/needs.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { ProjectNetwork, succeed } from '../../helpers/project-network.ts'
import { waitUntil } from '../../helpers/wait.ts'

const NAMES = ['Ada Quillfeather', 'Zo\u00eb "Z" O\u2019Neil\n', 'Bob', 'Cy']
const DAMAGE = '"update person set name = null", forget,'

const contract = (migrations = '', repair = '') => `
from hp_contract import serve

def handle(request, ledger):
${repair}
    sql, *values = request.json()
    row = ledger.db.execute(sql, values).lastrowid
    ledger.state.set(f"seen/{row}", True)
    return row

def forget(ledger):
    ledger.state.delete("seen/1")
    ledger.state.set("seen/2", False)
    ledger.state.set("seen/3", True)
    ledger.state.set("new", 1)

serve(handle, migrations=["create table person(id integer primary key, name)", ${migrations}])
`

const network = await ProjectNetwork.create('python')
const at = (name: string) => join(network.dir, name)
const write = (text: string) => writeFileSync(join(network.project, 'bin/contract.py'), text)
write(contract())
const json = join(network.project, 'contract.json')
writeFileSync(json, JSON.stringify({ ...JSON.parse(readFileSync(json, 'utf8')), budget: 20_000 }))
const node = await network.start(await network.found('mynode'))
const send = (...words: unknown[]) => network.request(node, JSON.stringify(words))
const namesIn = async (source: string) =>
  (await callJson<{ name: string }[]>(['query', source, 'select name from person order by id'])).map(({ name }) => name)

/** Runs a line as a shell does, with a temporary folder of its own. */
function shell(line: string) {
  mkdirSync(at('tmp'), { recursive: true })
  const script = line.replaceAll('hp-p2p ', '"$0" "$1" ').replace('ws://localhost:8080', node.userUrl)
  const env = { ...process.env, TMPDIR: at('tmp') }
  return spawnSync('sh', ['-c', script, process.execPath, MAIN], { cwd: network.dir, env, encoding: 'utf8' })
}

describe('damaged data', { timeout: 300_000, ...NEEDS_PYTHON }, () => {
  it('is counted by the dry run, which says what it has not checked', async () => {
    for (const name of NAMES) await send('insert into person(name) values (?)', name)
    let attempts = 0
    await waitUntil('a backup with all names', async () => {
      const path = at(`${attempts++}.backup`)
      await succeed('backup', node.dir, path)
      writeFileSync(at('monday.backup'), readFileSync(path))
      return (await namesIn(path)).length === NAMES.length
    })
    write(contract(DAMAGE))
    const { stdout, stderr } = await succeed('deploy', node.dir, network.project, '--dry-run')
    expect(stdout).toMatch(/table person\W+0\W+4\W+0\W+had 4 rows; changes name/)
    expect(stdout).toMatch(/keys\W+1\W+1\W+1\W+such as seen\/1, seen\/2/)
    expect(stdout).toMatch(/Not checked: requests, reads/)
    expect(stdout).not.toContain('other files')
    expect(stderr).toContain('make a backup first')
    expect((await succeed('deploy', node.dir, network.project, '--dry-run', '--no-try')).stdout).toContain('not run')
    write(contract(`"update person set name = datetime('now')",`))
    expect((await callCli(['deploy', node.dir, network.project, '--dry-run'])).stderr).toContain('a different result')
    expect(await namesIn(node.dir)).toEqual(NAMES)
  })

  it('comes back from a backup by the steps of the manual', async () => {
    const manual = new Section('Bring back damaged data')
    const step = (line: string) => {
      manual.says(line)
      const { status, stdout, stderr } = shell(line)
      expect(status, stderr).toBe(0)
      return stdout + stderr
    }
    const deploy = (text: string) => {
      write(text)
      return succeed('deploy', node.dir, network.project, '--wait', '200')
    }
    await deploy(contract(DAMAGE))
    await send('update person set name = ? where id = 3', 'Robert')
    await send('delete from person where id = 4')

    step('hp-p2p query monday.backup "select id, name from person order by id" --jsonl > names.jsonl')
    step('hp-p2p client ws://localhost:8080 --key repair.key --lines < /dev/null')
    const key = /[0-9a-f]{64}/.exec(step('grep pubkey repair.key'))?.[0]
    const page = readFileSync(new URL('../../../docs/recovery.md', import.meta.url), 'utf8')
    const repair = (/```python\n(.*?) *```/s.exec(page)?.[1] ?? '').replace(/^ {3}/gm, '    ')
    await deploy(contract(DAMAGE, repair.replace('PUBLIC KEY', String(key))))
    expect(step('hp-p2p client ws://localhost:8080 --key repair.key --lines < names.jsonl')).toBe('1\n1\n0\n0\n')
    expect(step('hp-p2p query mynode "select id from person where name is null"')).toContain('0 rows')
    expect(await namesIn(node.dir)).toEqual([NAMES[0], NAMES[1], 'Robert'])
    expect(spawnSync('grep', ['-r', 'Quillfeather', 'bin', 'hist/programs'], { cwd: node.dir }).status).toBe(1)
  })

  it('is read with SQL from a file, an argument or a pipe, and no copy stays behind', async () => {
    const sql = '\ufeff-- The total\r\nselect count(*) as total from person;\r\n'
    writeFileSync(at('report.sql'), sql)
    for (const words of [[sql.slice(1)], ['--file', at('report.sql')]])
      expect(await callJson(['query', at('monday.backup'), ...words])).toEqual([{ total: 4 }])
    expect(shell('hp-p2p query mynode --jsonl < report.sql').stdout).toBe('{"total":3}\n')
    expect(shell('cat report.sql | hp-p2p query mynode --jsonl').stdout).toBe('{"total":3}\n')
    const endless = 'with recursive n(i) as (select 1 union all select i + 1 from n) select i from n'
    expect(shell(`hp-p2p query - "${endless}" --jsonl < monday.backup | head -n 1`).stdout).toBe('{"i":1}\n')
    expect(readdirSync(at('tmp')).filter((name) => name.startsWith('hp-query'))).toEqual([])
    writeFileSync(at('cut.backup'), readFileSync(at('monday.backup')).subarray(0, -100))
    expect(await callCli(['query', at('cut.backup'), '--keys'])).toMatchObject({ code: 1, stdout: '' })
  })

  it('is read from a restored copy beside its original, and from the agreed state of a killed node', async () => {
    await succeed('restore', at('monday.backup'), at('copy'))
    expect(await namesIn(at('copy'))).toEqual(NAMES)
    await waitUntil('the agreement on the last result', async () => {
      const { stateRoot } = await callJson<{ stateRoot: string }>(['backup', node.dir, at(`${Date.now()}.backup`)])
      return stateRoot === (await hashState(join(node.dir, 'state'))).root
    })
    await node.kill()
    writeFileSync(join(node.dir, 'state/db.sqlite'), 'half of an execution')
    expect(await namesIn(node.dir)).toEqual([NAMES[0], NAMES[1], 'Robert'])
  })
})
