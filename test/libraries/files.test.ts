import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { encodeQuestion, OPENING, parsePart } from '../../src/base/codec/file-parts.ts'
import { answerOfRead } from '../../src/base/codec/frames.ts'
import type { RequestAnswer } from '../../src/base/model/index.ts'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { renderLibraries } from '../../src/cli/project/libraries.ts'
import { CallLine } from '../../src/client/calls/line.ts'
import { download } from '../../src/client/files/download.ts'
import { Uploader } from '../../src/client/files/uploader.ts'
import { decodeAnswer } from '../../src/client/frames.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { ContractDriver } from '../helpers/library-suite.ts'
import { needsLanguage } from '../helpers/projects.ts'
import { readSample } from '../helpers/samples.ts'
import { startHttp } from '../unit/users/http/helpers.ts'

const project = await makeTempDir()
cpSync(join(PACKAGE_DIR, 'test/fixtures/files'), join(project, 'bin'), { recursive: true })
for (const [path, text] of await renderLibraries(['node', 'python'])) writeFileSync(join(project, path), text)

const COMMANDS = {
  node: { interpreter: ['node'], contract: join(project, 'bin/contract.mjs') },
  python: { interpreter: ['python3', '-B'], contract: join(project, 'bin/contract.py') }
}
const MIB = 1024 * 1024
const FULL = '! too many uploads are under way: try again in a minute'
const GONE = '! this upload has ended, or has rested for too long: upload the file again'

const step = (key: number, name: string, body: string | Buffer = '') =>
  Buffer.concat([
    Buffer.from(`\xffhp-upload/1 ${String(key).padStart(32, '0')} ${name}\n`, 'latin1'),
    Buffer.from(body)
  ])
const begin = (key: number, size: number, message = '') => step(key, `begin ${size}`, `é.txt\ntext/plain\n${message}`)

async function start(language: keyof typeof COMMANDS, program = COMMANDS[language].contract) {
  const dir = await makeTempDir()
  mkdirSync(join(dir, 'state'))
  const [writer, reader] = [0, 1].map(
    () => new ContractDriver(dir, [...COMMANDS[language].interpreter, program], true)
  ) as [ContractDriver, ContractDriver]
  const send = async (...messages: (string | Buffer)[]) =>
    (await writer.send(messages)).map((answer) =>
      answer.kind === 'error' ? `! ${answer.payload}` : decodeAnswer(answer as RequestAnswer)
    )
  const put = async (key: number, bytes: Buffer) => {
    // The cut lies within a block.
    const pieces = [step(key, 'piece 0', bytes.subarray(0, 5)), step(key, 'piece 5', bytes.subarray(5))]
    return Object((await send(begin(key, bytes.length), ...pieces, step(key, 'end 0', 'public'))).at(-1)).id as string
  }
  const paths = () =>
    readdirSync(join(dir, 'state/hp-files'), { recursive: true, encoding: 'utf8' })
      .filter((path) => path.includes('.'))
      .sort()
  const serve = async () => {
    const { node, server } = await startHttp()
    node.reads.readWithSeq = async (user, content) => {
      reader.user = user
      return { outputs: [await reader.output(Buffer.from(content), true)], seq: 1 }
    }
    const get = (message: string) => fetch(`http://127.0.0.1:${server.address()?.port}/v1/read?message=${message}`)
    return { get }
  }
  return { dir, writer, reader, send, put, paths, serve }
}

const bytesOf = async (file: File) => Buffer.from(await file.arrayBuffer())

for (const language of ['node', 'python'] as const) {
  describe(`files in ${language}`, needsLanguage(language), () => {
    it("takes the client's uploads one after another, and calls the handler once for each", async () => {
      const { writer, reader, send, paths } = await start(language)
      let turn: Promise<unknown> = Promise.resolve()
      const uploader = new Uploader(new CallLine(() => false), async (message) => {
        const answers = turn.then(() => writer.send([Buffer.from(message)]))
        turn = answers
        return decodeAnswer((await answers)[0] as RequestAnswer)
      })
      const contents = [0, 1, 50_000].map((size) => randomBytes(size))
      const files = await Promise.all(
        contents.map((bytes) => uploader.upload(new File([bytes], 'Ü "x".png', { type: 'image/png' }), 'public', {}))
      )
      expect(files).toMatchObject(
        contents.map(({ length }) => ({ name: 'Ü "x".png', type: 'image/png', size: length }))
      )
      const read = (input: Uint8Array) => reader.output(Buffer.from(input), true)
      for (const [index, file] of files.entries()) {
        const copy = await download(read, Buffer.from(`get ${Object(file).id}\n`), {})
        expect(await bytesOf(copy as File)).toEqual(contents[index])
      }
      const before = paths()
      await expect(uploader.upload(randomBytes(9), 'forbidden', {})).rejects.toThrow('you may not upload this file')
      await expect(uploader.upload(randomBytes(9), 'refuse', {})).rejects.toThrow('not this one')
      await turn
      expect([await send('count'), paths()]).toEqual([[3], before])
    })

    it('stores only an age file where the contract asks for a sealed one', async () => {
      const { send, dir } = await start(language)
      const refused = expect.stringContaining('! the contract takes only sealed files')
      const sealed = 'age-encryption.org/v1\n'
      const cases: [Buffer, unknown][] = [
        [begin(1, 0, 'secret'), refused],
        [begin(1, sealed.length, 'secret'), { sealed: true }],
        [begin(1, sealed.length, 'secret'), { sealed: true }],
        [step(1, 'piece 0', '%PDF'), refused],
        [step(1, 'piece 0', sealed), { received: sealed.length }],
        [step(1, 'end 0', 'secret'), expect.objectContaining({ size: sealed.length })],
        [begin(2, 4, 'public'), { received: 0 }],
        [step(2, 'piece 0', '%PDF'), { received: 4 }],
        [step(2, 'end 0', 'secret'), refused],
        [begin(3, 9, 'secret'), { sealed: true }]
      ]
      expect(await send(...cases.map(([message]) => message))).toEqual(cases.map(([, answer]) => answer))
      expect(readFileSync(join(dir, 'state/hp-files/unfinished.json'), 'utf8')).toContain(':0,"sealed":true,"size":9')
    })

    it('lets steps be repeated, and refuses those that do not fit', async () => {
      const { send } = await start(language)
      const cases: [Buffer | string, unknown][] = [
        [step(1, 'piece 0', 'ab'), GONE],
        [begin(1, 30_000_001), '! a file may have at most 30000000 bytes'],
        [step(1, 'begin 4', Buffer.from('\xff\n\n', 'latin1')), expect.stringContaining("! a file's name must")],
        [step(1, 'begin -4'), '! malformed upload'],
        [begin(1, 4), { received: 0 }],
        [step(1, 'piece 0', 'ab'), { received: 2 }],
        [step(1, 'piece 0', 'XY'), { received: 2 }],
        [step(1, 'piece 3', 'Z'), { received: 2 }],
        [begin(1, 4), { received: 2 }],
        [step(1, 'end 0'), '! the file is not complete'],
        [step(1, 'piece 2', 'cde'), '! the file is larger than it was announced'],
        [step(1, 'piece 2', 'cd'), { received: 4 }],
        [step(1, 'end 0', 'forbidden'), '! you may not upload this file'],
        [step(1, 'end 0', 'refuse'), '! not this one'],
        [step(1, 'end 0'), expect.objectContaining({ name: 'é.txt', size: 4 })],
        [step(1, 'end 0'), GONE],
        [step(1, 'cancel 0'), null],
        [begin(1, 4), '! this upload is complete already'],
        ['count', 1],
        ['get ../../x', '! there is no such file'],
        [begin(3, 4, 'scolded'), '! not today'],
        [step(3, 'begin 4', Buffer.from('a\n\nforbidden\xff', 'latin1')), '! the message is not UTF-8']
      ]
      const answers = await send(...cases.map(([message]) => message))
      expect(answers).toEqual(cases.map(([, answer]) => answer))
      const { id } = Object(answers[14])
      expect(await send(`start ${id}`, `get ${id}`, begin(2, 0), 'ban', step(2, 'end 0'))).toEqual(
        [
          Buffer.from('bcd'),
          { name: 'é.txt', type: 'text/plain', size: 4 },
          { received: 0 },
          null,
          '! you may not upload this file'
        ].map((each) => (each instanceof Buffer ? expect.toSatisfy((bytes) => each.equals(bytes)) : each))
      )
    })

    it('bounds unfinished uploads, and keeps users apart', async () => {
      const { writer, send, paths } = await start(language)
      const begun = { received: 0 }
      const as = (user: string, ...messages: Buffer[]) => {
        writer.user = user.repeat(64)
        return send(...messages)
      }
      expect(await as('a', begin(1, 3e7), step(1, 'piece 0', 'x'), begin(2, 2e7), begin(3, 1))).toEqual([
        begun,
        { received: 1 },
        begun,
        FULL
      ])
      const foreign = [step(1, 'piece 1', 'y'), step(1, 'cancel 0')]
      expect(await as('b', ...foreign, begin(1, 2e7), begin(1, 1), begin(2, 1))).toEqual([
        GONE,
        null,
        FULL,
        begun,
        FULL
      ])
      writer.time += 60
      expect(await as('a', step(1, 'piece 1', 'y'))).toEqual([{ received: 2 }])
      expect(await as('c', begin(1, 1))).toEqual([begun])
      expect(await as('a', step(2, 'piece 0', 'x'), step(1, 'piece 2', 'z'))).toEqual([GONE, { received: 3 }])
      writer.time += 3599
      await send()
      expect(paths()).toHaveLength(2)
      writer.time += 1
      await send()
      expect(paths()).toEqual([])
    })

    it('deletes a file only in a request that succeeds', async () => {
      const { send, put, paths, serve } = await start(language)
      const id = await put(1, randomBytes(MIB + 1))
      const { get } = await serve()
      expect(await (await get(`delete ${id}`)).text()).toContain('a read cannot change the state')
      expect([await send(`spoil ${id}`), paths().length]).toEqual([['! undone'], 3])
      expect([await send(`delete ${id}`, `get ${id}`), paths()]).toEqual([[null, '! there is no such file'], []])
    })

    it('gives ranges from their own blocks, and fails where a block is lost', async () => {
      const { dir, reader, put, paths, serve } = await start(language)
      const bytes = randomBytes(3 * MIB + 7)
      const id = await put(1, bytes)
      const ask = async (start: number, length: number) => {
        const question = { id, start, length }
        const input = Buffer.concat([encodeQuestion(question), Buffer.from(`get ${id}\n`)])
        return parsePart(answerOfRead(await reader.output(input, true)).payload, question)
      }
      expect(await ask(OPENING, 0)).toMatchObject({ head: { stored: id, size: bytes.length }, bytes: { length: 0 } })
      rmSync(join(dir, 'state/hp-files', paths()[0] as string))
      expect(Buffer.from((await ask(2 * MIB - 3, 6))?.bytes ?? [])).toEqual(bytes.subarray(2 * MIB - 3, 2 * MIB + 3))
      expect(await ask(0, 6)).toBe(null)
      const { get } = await serve()
      const report = await get('report')
      expect([report.headers.get('content-type'), await report.text()]).toEqual(['text/csv', 'a,é\n'])
      const question = `\x1e${id} part 0 1 echo 00\n`
      expect(`${await reader.output(Buffer.from(question), true)}`).toBe(`\x1e${id} error the answer is no file\n`)
    })
  })
}

it('both libraries store the same bytes', needsLanguage('python'), async () => {
  const bytes = randomBytes(MIB + 9)
  const [one, other] = await Promise.all(
    (['node', 'python'] as const).map(async (language) => {
      const { dir, send, put, paths } = await start(language)
      await put(1, bytes)
      await send(begin(2, 9), step(2, 'piece 0', 'abc'))
      return paths().map((path) => `${path} ${readFileSync(join(dir, 'state/hp-files', path), 'base64')}`)
    })
  )
  expect([one?.length, one?.join() === other?.join()]).toEqual([5, true])
})

it('the test harness for Node.js uploads', async () => {
  const { startNetwork }: typeof import('../../src/sdk/testing.ts') = await import(
    join(PACKAGE_DIR, 'dist/sdk/testing.js')
  )
  const network = await startNetwork(join(project, 'bin/contract.mjs'), { validators: 2 })
  const [alice, file] = [network.user('alice'), new File(['hello'], 'a.txt', { type: 'text/plain' })]
  for (let count = 0; count < 3; count++) await expect(alice.upload(file, 'refuse')).rejects.toThrow('not this one')
  const { id } = await alice.upload<{ id: string }>(file)
  expect(await alice.read(`get ${id}`)).toEqual({ name: 'a.txt', type: 'text/plain', size: 5 })
  await expect(network.user('bob').read(`get ${id}`)).rejects.toThrow('not yours')
  expect(await network.inspect(({ files }) => files.get(id).read().toString())).toBe('hello')
})

it('the test harness for Python uploads', needsLanguage('python'), () => {
  const script = `from hp_testing import Network
network = Network("bin/contract.py")
file = network.user("alice").upload(b"hello", name="a.txt")
print(network.user("alice").read("get " + file["id"]), network.inspect(lambda ledger: ledger.files.get(file["id"]).read()))`
  const { stdout, stderr } = spawnSync('python3', ['-B', '-c', script], { cwd: project, encoding: 'utf8' })
  expect(stdout + stderr).toBe("{'name': 'a.txt', 'size': 5, 'type': ''} b'hello'\n")
})

it("the manual's contract keeps a file for its owner", needsLanguage('node'), async () => {
  const program = join(project, 'bin/sample.mjs')
  writeFileSync(program, await readSample('docs/data.md', 'Files'))
  const { writer, send } = await start('node', program)
  const steps = [begin(1, 26 * MIB), begin(1, 2), step(1, 'piece 0', 'hi'), step(1, 'end 0')]
  const [tooLarge, , , id] = await send(...steps)
  expect([tooLarge, ...(await send(`${id}`))]).toMatchObject(['! you may not upload this file', { size: 2 }])
  writer.user = 'b'.repeat(64)
  expect(await send(`${id}`)).toEqual(['! this is not your file'])
})
