import { realpath } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { describeUnchecked } from '../../../src/cli/debug/check/adapters/web-notes.ts'
import { describeChanges } from '../../../src/cli/deploy/changes.ts'
import { describeHttp } from '../../../src/cli/devnet/http-lines.ts'
import { type PrepareOptions, prepareProgram } from '../../../src/cli/project/prepare.ts'
import { resolveBinary } from '../../../src/contract/binary.ts'
import { CONTRACT_PATH } from '../../../src/contract/process/command.ts'
import { explainProgram } from '../../../src/contract/run/hints.ts'
import type { ProgramView } from '../../../src/operator/admin-api/index.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { type Tree, writeTree } from '../../helpers/trees.ts'

const folderOf = async (tree: Tree) => writeTree(join(await realpath(await makeTempDir()), 'own'), tree)
const prepare = async (named: string, options: Partial<PrepareOptions> = {}) =>
  await prepareProgram(named, { workDir: await makeTempDir(), ...options })

describe('an existing application', () => {
  it('is told the contract.json that makes its folder a project', async () => {
    const folder = await folderOf({ 'server.js': '' })
    const refusal = await prepare(folder, { adapter: 'http' }).then(String, (error: Error) => error.message)
    const project = await folderOf({ 'bin/server.js': '', 'contract.json': /\{.*\}/.exec(refusal)?.[0] ?? '' })
    expect((await prepare(project)).manifest.args.slice(1)).toEqual([
      'http',
      'hashkeys=true',
      '--',
      'node',
      'bin/server.js'
    ])
  })

  it('is told what stays behind if only its main file is named', async () => {
    const folder = await folderOf({ 'app.js': '', 'node_modules/express/index.js': '', 'tool.sh': '' })
    const notesOf = async (named: string, options = {}) =>
      (await prepare(named, { adapter: 'http', ...options })).notes.join()
    const note = 'nodes get only app.js, without node_modules'
    expect(await notesOf(join(folder, 'app.js'))).toContain(note)
    expect(await notesOf('node', { binargs: `'${join(folder, 'app.js')}'` })).toContain(note)
    expect(await notesOf(join(folder, 'tool.sh'))).toBe('')
  })

  it.each([
    [['app.js'], ['contract.json names app.js, but the program does not start in bin/: write bin/app.js']],
    [['bin/app.js'], []],
    [['--chdir', 'bin/', 'app.js'], []]
  ])('is told whether the arguments %j miss its file', async (binargs, notes) => {
    const json = JSON.stringify({ binary: 'node', binargs })
    expect((await prepare(await folderOf({ 'bin/app.js': '', 'contract.json': json }))).notes).toEqual(notes)
  })

  it.each([
    ['sqlite3.OperationalError: unable to open database file', 'name those paths in "data"'],
    ["OSError: [Errno 30] Read-only file system: '/n/bin/instance'", 'name those paths in "data"'],
    ["Error: EROFS: read-only file system, mkdir '../bin/uploads'", 'name those paths in "data"'],
    ['[adapter] the server ended with 0 before it listened', 'must start a server'],
    ['# Fatal process out of memory: Failed to reserve virtual memory for CodeRange', 'set contractmemory'],
    [' * Debugger is active!', 'debug mode off']
  ])('gets a hint for "%s"', (printed, hint) => {
    expect(explainProgram(printed)).toContain(hint)
  })

  it('gets no hint at bin/ for a read that writes to the state', () => {
    expect(explainProgram("Error: EROFS: read-only file system, open 'state/count'")).toBeNull()
  })
})

it('says which inputs of a check have not reached the work of a web server', () => {
  const notesOf = (...pairs: [string, string][]) =>
    describeUnchecked(
      pairs.map(([input]) => Buffer.from(input)),
      pairs.map(([, answer]) => ({ user: 'user', content: Buffer.from(answer) }))
    )
  expect(notesOf(['POST /notes {}', 'HTTP 302\n'], ['GET /notes', 'HTTP 200\n\nHTTP 404'])).toEqual([])
  expect(notesOf(['GET /', 'HTTP 200\n'])).toEqual([expect.stringContaining('only reading was checked')])
  expect(notesOf(['POST /nots {}', 'HTTP 404\n'], ['hello', 'the message is no HTTP request'])).toEqual([
    expect.stringContaining('input 1 got the status 404'),
    expect.stringContaining('input 2 is not an HTTP request')
  ])
})

it('shows a curl line that fits the program', () => {
  const network = { basePort: 8080, sample: ['POST /notes {}', 'GET /notes?a&b'] }
  expect(describeHttp(network, false, []).at(-1)).toContain(
    "curl --data-binary 'POST /notes {}' http://127.0.0.1:8080/v1/request"
  )
  expect(describeHttp(network, false, ['adapter=http']).at(-1)).toContain("curl 'http://127.0.0.1:8080/notes?a&b'")
})

describe('the changes of a deploy', () => {
  const program = (binary: string, settings: string[] = []): ProgramView => ({
    binary,
    args: ['bin/run'],
    settings,
    files: []
  })
  const fieldsOf = async (from: ProgramView, to: ProgramView) => Object.fromEntries(await describeChanges(from, to))

  it('name the old command only if another one will run', async () => {
    const shell = resolveBinary('/nonexistent', 'sh', CONTRACT_PATH)
    expect((await fieldsOf(program(shell), program('sh'))).command).toBe('sh bin/run')
    expect((await fieldsOf(program('sh'), program(shell))).command).toBe(`${shell} bin/run`)
    const other = join(await folderOf({ sh: '' }), 'sh')
    expect((await fieldsOf(program(other), program('sh'))).command).toContain('(was ')
    expect((await fieldsOf({ ...program('sh'), args: [] }, program('sh'))).command).toBe('sh bin/run (was sh)')
  })

  it('ask only for what an operator can grant', async () => {
    const [old, next] = [
      program('sh', ['adapter=stdio', 'resident=true']),
      program('sh', ['resident=true', 'sandboxnetwork=host'])
    ]
    expect(await fieldsOf(old, next)).toMatchObject({
      'runs with': ['resident=true', 'no longer adapter=stdio'],
      'asks for': ['sandboxnetwork=host (new)']
    })
    expect(await fieldsOf(old, old)).not.toHaveProperty('asks for')
  })
})
