/** Imports and files through `hp-p2p client` and the Python client, at a node with a new project's defaults. */
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { copyFile, readdir, readFile, writeFile } from 'node:fs/promises'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import { onCleanup } from '../../helpers/cleanup.ts'
import { type CliResult, runCli } from '../../helpers/cli.ts'
import { NEEDS_PYTHON } from '../../helpers/needs.ts'
import { ProjectNetwork } from '../../helpers/project-network.ts'
import { findPython } from '../../helpers/python.ts'

const pathOf = (path: string) => new URL(path, import.meta.url).pathname
const network = await ProjectNetwork.create()
const settings = join(network.project, 'contract.json')
await writeFile(settings, JSON.stringify({ ...JSON.parse(await readFile(settings, 'utf8')), gate: true }))
await copyFile(pathOf('../../fixtures/clients/imported.mjs'), join(network.project, 'bin/contract.mjs'))
const node = await network.start(await network.found('node'))
const client = (args: string[], input?: string | Buffer) => runCli(['client', node.userUrl, ...args], undefined, input)

async function importLines(lines: (string | Buffer)[]) {
  const input = Buffer.concat(lines.flatMap((line) => [Buffer.from(line), Buffer.from('\n')]))
  const result = await client(['--lines', '--timeout', '100'], input)
  return { ...result, answers: result.stdout.split('\n').slice(0, -1) }
}

describe('client --lines', () => {
  it('runs many lines in few ledgers', async () => {
    const { code, answers } = await importLines(Array(500).fill('ledger'))
    expect([code, answers.length]).toEqual([0, 500])
    // With 64 lines under way, no ledger would have more.
    expect(
      Math.max(
        ...Map.groupBy(answers, String)
          .values()
          .map(({ length }) => length)
      )
    ).toBeGreaterThan(64)
  })

  it("prints the contract's other messages apart from the answers", async () => {
    expect(await importLines(['greet'])).toMatchObject({ code: 0, stdout: '1 greet\n', stderr: 'hp-p2p: hello\n' })
  })

  it.for([
    ['the gate refuses it', 'stranger', 0, /^error: you may not send this request$/],
    ['the handler refuses it', 'refuse', 9, /^error: no$/],
    ['it is too large', 'x'.repeat(7_000_000), 9, /^error: .*no effect: .*this node takes at most/],
    ['it is not text', Buffer.from('Zoë', 'latin1'), 9, /^error: .*line 10 of the input is not UTF-8/],
    ['it crashes the contract', 'crash', 9, /^error: the request crashed the program/],
    ['it crashes the contract later', 'crash late', 9, /^error: the line had no effect/]
  ] as const)('runs all other lines once and in order if %s', { timeout: 300_000 }, async ([, bad, at, answer]) => {
    const good = Array.from({ length: 20 }, (_, index) => `row${index}`)
    const { code, answers } = await importLines((good as (string | Buffer)[]).toSpliced(at, 0, bad))
    const expected: unknown[] = good.map((line, index) => `${index + 1} ${line}`)
    expect(answers).toEqual(expected.toSpliced(at, 0, expect.stringMatching(answer)))
    expect(code).toBe(3)
  })
})

it("ends --send with the gate's refusal", async () => {
  expect(await client(['--send', 'stranger'])).toMatchObject({
    code: 1,
    stdout: 'error: you may not send this request\n'
  })
})

/** Cuts the connections that carry the first and the second megabyte. After the second cut, the node seems to be down. */
async function openCuttingProxy(): Promise<{ url: string; cuts: number }> {
  const proxy = { url: '', cuts: 0 }
  let passed = 0
  let refusals = 2
  const server = createServer((user) => {
    if (proxy.cuts === 2 && refusals-- > 0) return void user.destroy()
    const far = connect(node.ports.pubport, '127.0.0.1')
    for (const [from, to] of [
      [user, far],
      [far, user]
    ] as const) {
      from.on('error', () => {}).on('close', () => to.destroy())
      from.on('data', (bytes) => {
        passed += bytes.length
        if (proxy.cuts === 2 || passed < (proxy.cuts + 1) * 1_000_000) return void to.write(bytes)
        proxy.cuts++
        from.destroy()
      })
    }
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onCleanup(async () => void server.close())
  proxy.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return proxy
}

const PYTHON_ENV = { ...process.env, PYTHONPATH: pathOf('../../../dist/sdk'), PYTHONDONTWRITEBYTECODE: '1' }

type Upload = (url: string, path: string, message: string) => Promise<CliResult>

const byCommand: Upload = (url, path, message) => runCli(['client', url, '--upload', path, '--request', message])
const byPython: Upload = (...args) =>
  new Promise((resolve) => {
    execFile(
      findPython(),
      [pathOf('../../fixtures/clients/uploader.py'), ...args],
      { env: PYTHON_ENV },
      (error, stdout, stderr) => resolve({ code: Number(error?.code ?? 0), stdout, stderr })
    )
  })

const bytes = randomBytes(3_000_000)
const file = join(network.dir, 'Angebot für 2027.PDF')
await writeFile(file, bytes)

describe.for([
  ['the command', byCommand, {}],
  ['Python', byPython, NEEDS_PYTHON]
] as const)('an upload by %s', ([name, upload, needs]) => {
  it('resumes after lost connections, as its download does, and runs the handler once', needs, async () => {
    const before = Number(await network.read(node, 'uploads'))
    const [up, down] = [await openCuttingProxy(), await openCuttingProxy()]
    const { code, stdout, stderr } = await upload(up.url, file, 'attach 7')
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' })
    const { id, ...about } = JSON.parse(stdout)
    expect(about).toEqual({ name: 'Angebot für 2027.PDF', type: 'application/pdf', size: 3_000_000, text: 'attach 7' })
    expect(Number(await network.read(node, 'uploads'))).toBe(before + 1)
    const copy = join(network.dir, `copy by ${name}`)
    expect(await runCli(['client', down.url, '--read', id, '--download', copy])).toMatchObject({ code: 0 })
    expect(bytes.equals(await readFile(copy))).toBe(true)
    expect([up.cuts, down.cuts]).toEqual([2, 2])
  })

  it.for([
    ['forbidden', 'you may not upload this file'],
    ['secret', 'takes only sealed files']
  ] as const)('sends no byte of a file that the contract does not take: %s', needs, async ([message, words]) => {
    const proxy = await openCuttingProxy()
    expect(await upload(proxy.url, file, message)).toMatchObject({ code: 1, stderr: expect.stringContaining(words) })
    expect(proxy.cuts).toBe(0)
  })
})

it('downloads with Python after lost connections', NEEDS_PYTHON, async () => {
  const { id } = JSON.parse((await byCommand(`http://127.0.0.1:${node.ports.pubport}`, file, 'attach 8')).stdout)
  const proxy = await openCuttingProxy()
  const script =
    'import sys, hp_client; sys.stdout.buffer.write(hp_client.Client(sys.argv[1]).download(sys.argv[2]).bytes)'
  const options = { env: PYTHON_ENV, encoding: 'buffer', maxBuffer: 2 * bytes.length } as const
  const { stdout } = await promisify(execFile)(findPython(), ['-c', script, proxy.url, id], options)
  expect(bytes.equals(stdout)).toBe(true)
  expect(proxy.cuts).toBe(2)
})

it('uploads from a pipe, and downloads to one', async () => {
  const { id } = JSON.parse((await client(['--upload', '-'], 'piped')).stdout)
  expect(await client(['--read', id, '--download', '-'])).toEqual({ code: 0, stdout: 'piped', stderr: '' })
})

it('leaves no file after a failed download, and replaces none', async () => {
  const before = await readdir(network.dir)
  const failed = await client(['--read', 'uploads', '--download', join(network.dir, 'none')])
  expect(failed).toMatchObject({ code: 1, stderr: expect.stringContaining('not a file') })
  expect((await client(['--read', 'uploads', '--download', file])).stderr).toContain('already exists')
  expect(await readdir(network.dir)).toEqual(before)
})
