import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { FIRST_PART, parseRequest, parseResponse, SAVES_LATE } from '../../../src/adapters/http/message.ts'
import { readMarks } from '../../../src/adapters/http/read-verdict.ts'
import { ReadServer } from '../../../src/adapters/http/reader.ts'
import { DEFAULT_OPTIONS } from '../../../src/adapters/options.ts'
import { flushWarnings } from '../../../src/adapters/program.ts'
import { ASKS_FOR_DISK, CLOSE_WATCH, MEMORY_WATCH } from '../../../src/base/model/close-watch.ts'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { withCloseWatch } from '../../../src/contract/run/read-room.ts'
import type { StartSpec } from '../../../src/contract/start/types.ts'
import type { ReadRoom } from '../../../src/contract/types.ts'
import { examineMappedWrites } from '../../../src/operator/diagnosis/program.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { MAPPED_WRITES, serverOf } from '../../helpers/mapped-writes.ts'
import { NEEDS_LINUX, NEEDS_PYTHON } from '../../helpers/needs.ts'
import { type Tree, writeTree } from '../../helpers/trees.ts'

/** GDBM's magic number on a 64-bit machine, in a file of one block. */
const GDBM = Buffer.concat([Buffer.from('cf9a5713', 'hex'), Buffer.alloc(4092, 'a')])

interface Scene {
  others: Tree
  /** Of the copy. */
  place: string
  /** The node lends its module. */
  seesCloses?: boolean
}

/** Returns a function that tells whether a read with this code asks for a ledger. */
async function open(start: string, { others, place, seesCloses }: Scene, store: string | Buffer = 'aaaaa', more = {}) {
  const [dir, room] = [await makeTempDir(), mkdtempSync(join(place, 'hp-test-'))]
  const state = writeTree(join(dir, 'state'), { ...others, 'z/store': '' })
  writeFileSync(join(state, 'z/store'), store)
  mkdirSync(join(dir, 'own'))
  const words = ['/usr/bin/python3', '-c', serverOf(start)]
  vi.stubEnv(CLOSE_WATCH, seesCloses ? join(PACKAGE_DIR, 'dist/program/close-watch.cjs') : '')
  onTestFinished(() => void vi.unstubAllEnvs())
  const options = { ...DEFAULT_OPTIONS, timeout: 600, ...more }
  const reader = new ReadServer(words, options, state, join(dir, 'own'), join(room, 'copy'))
  onTestFinished(() => reader.stop().then(() => rmSync(room, { recursive: true })))
  let version = 0
  const writes = async (code: string, method = 'GET'): Promise<boolean> => {
    const request = parseRequest(Buffer.from(`${method} /\nhost: a\ncode: ${code}`))
    const response = parseResponse(await reader.serve(request, `${version}`, FIRST_PART))
    if (response.status === 503) return await writes(code, method)
    expect([200, 405]).toContain(response.status)
    const needsLedger = readMarks(response).cause !== null
    // No time tells whether the write came after the response, so its ledger must be ready to wait.
    if (needsLedger && !seesCloses) expect(response.headers).toContainEqual(SAVES_LATE)
    return needsLedger
  }
  return Object.assign(writes, { ledger: () => writeFileSync(join(state, 'z/store'), `ledger ${++version}`) })
}

const many = Object.fromEntries(Array.from({ length: 1100 }, (_, at) => [`a/${at}`, '']))

const PLACES: [string, Scene][] = [
  ['a small copy in memory', { others: {}, place: '/dev/shm' }],
  ['a large copy in memory', { others: many, place: '/dev/shm' }],
  ['a large copy on the disk', { others: many, place: '/var/tmp' }]
]
const NEEDS = NEEDS_LINUX.skip ? NEEDS_LINUX : NEEDS_PYTHON

describe.each(PLACES)('in %s, a read', NEEDS, (_, place) => {
  const scene = { ...place, seesCloses: true }

  it('asks for a ledger for each kind of write, and not for its preparation', async () => {
    const writes = await open('', scene, 'a'.repeat(8192))
    for (const [name, prepare, write] of MAPPED_WRITES)
      expect
        .soft([await writes(prepare), await writes('pass'), await writes(write)], name)
        .toEqual([false, false, true])
  })

  it('is judged by what the start has left in a folder of its own', async () => {
    const writes = await open('os.mkdir("z/y"); open("z/y/made", "w").write("aaaaa")', scene)
    const put = (letter: string) => writes(`put(open_map("z/y/made"), "${letter}").close()`)
    expect([await put('a'), await put('b'), await put('a')]).toEqual([false, true, false])
  })

  it('may chmod a file that the start has written through a mapping', async () => {
    const writes = await open('put(open_map("z/store"), "b").close()', scene)
    expect(await writes('os.chmod("z/store", os.stat("z/store").st_mode)')).toBe(false)
  })

  it('does not see what a server wrote before it crashed', async () => {
    const writes = await open('', scene)
    await writes('kept = True')
    await writes('"kept" in globals() and (put(open_map("z/store"), "b"), os._exit(1))')
    expect(await writes('assert open("z/store").read() == "aaaaa"')).toBe(false)
  })
})

describe('a server in memory that holds a file', NEEDS, () => {
  const scene = { others: {}, place: '/dev/shm', seesCloses: true }
  function listen() {
    flushWarnings()
    const spy = vi.spyOn(console, 'error').mockImplementation(() => {})
    onTestFinished(() => spy.mockRestore())
    return () => spy.mock.calls.join()
  }

  it.each([{}, { keepreader: true }])("is not blamed for a ledger's write to it, with %o", async (options) => {
    const [printed, writes] = [listen(), await open('kept = open(P, "a+")', scene, 'aaaaa', options)]
    await writes('pass')
    writes.ledger()
    expect(await writes('assert open(P).read() == "ledger 1"')).toBe(false)
    flushWarnings()
    expect(printed()).not.toContain('between reads')
  })

  it('loses no write and stays in memory if the disk fails the probe', async () => {
    const { env } = withCloseWatch({} as StartSpec, { showsMappedWrites: false } as ReadRoom)
    const large = { others: { large: 'a'.repeat(10 * 2 ** 20) }, place: '/dev/shm' }
    const [printed, writes] = [listen(), await open('kept = open_map("large")', large)]
    vi.stubEnv(MEMORY_WATCH, env[MEMORY_WATCH])
    for (let read = 0; read < 8; read++) await writes('pass')
    expect(await writes('add(open_map(P)).close()')).toBe(true)
    expect(printed()).not.toContain(ASKS_FOR_DISK)
  })

  it.each([
    [1, true],
    [33 * 2 ** 20, false]
  ])('to which its start wrote %i bytes may open it without a restart: %s', async (bytes, stays) => {
    const writes = await open(`open(P, "w").write("b" * ${bytes})`, scene)
    await writes('kept = True')
    expect(await writes('open(P, "a").close()')).toBe(false)
    expect(await writes('"kept" in globals() and os.mkdir("kept")')).toBe(stays)
  })

  it.each([
    ['open(P, "a+")', false],
    ['mmap.mmap(os.open(P, os.O_RDONLY), 0, prot=1)', false],
    ['mmap.mmap(os.open(P, os.O_RDWR), 0, prot=1)', true]
  ])('by %s asks for the disk: %s', async (code, asks) => {
    const [printed, writes] = [listen(), await open(`kept = ${code}`, scene, Buffer.alloc(10 * 2 ** 20))]
    for (let read = 0; read < 8; read++) expect(await writes('pass')).toBe(false)
    expect(printed().includes(ASKS_FOR_DISK)).toBe(asks)
  })
})

it('doctor says what a web server can lose on a disk that fails the probe', () => {
  const http = ['adapter=http']
  expect(JSON.stringify(examineMappedWrites(http, false))).toMatch(/file system.*by a GET can be lost/)
  expect([examineMappedWrites(http, true), examineMappedWrites([], false)]).toEqual([[], []])
})

it.each([true, false])(
  "ignores LMDB's table of readers, and no other file of its name (%s)",
  NEEDS,
  async (seesCloses) => {
    const start = `for name in "lock.mdb", "a-lock", "data": open(name, "wb").write(bytes.fromhex("dec0efbe") + b"a")
for name in "data.mdb", "a": open(name, "wb").write(bytes(16) + bytes.fromhex("dec0efbe"))`
    const writes = await open(start, { others: { 'b/lock.mdb': 'aaaaa' }, place: '/dev/shm', seesCloses })
    const verdicts: boolean[] = []
    for (const name of ['lock.mdb', 'a-lock', 'data', 'b/lock.mdb'])
      verdicts.push(await writes(`kept = put(open_map("${name}"), "b")`))
    expect(verdicts).toEqual([false, false, true, true])
  }
)

describe.each(PLACES)('in %s, at a node that lends no module, a read asks for a ledger', NEEDS, (_, scene) => {
  it('for a write through a mapping of the start, if that changes the content', async () => {
    const writes = await open('kept = open_map("z/store")', scene)
    expect([await writes('put(kept, "a")'), await writes('put(kept, "b")')]).toEqual([false, true])
  })

  it('for a write through a mapping that it has just made, or then removes', async () => {
    const writes = await open('', scene)
    expect(await writes('kept = put(open_map("z/store"), "b")')).toBe(true)
    expect(await writes('kept = open_map("z/store")', 'POST')).toBe(false)
    expect(await writes('put(kept, "b").close()')).toBe(true)
  })

  it('not for mapping a file that the start has changed', async () => {
    const writes = await open('open("z/store", "w").write("bbbbb")', scene)
    expect([await writes('kept = open_map("z/store")'), await writes('put(kept, "a")')]).toEqual([false, true])
  })

  it.each([
    ['it keeps', 'aaaaa', 'kept = memory'],
    ['is a GDBM file', GDBM, 'memory.close()']
  ])('not for a chmod after a start has written through a mapping that %s', async (_, store, end) => {
    const writes = await open(`memory = open_map("z/store"); memory[4] += 1; ${end}`, scene, store)
    // Each restart must begin with the agreed content again.
    const check = 'assert open("z/store", "rb").read()[4] == ord("b")'
    const chmod = `os.chmod("z/store", os.stat("z/store").st_mode); ${check}`
    expect([await writes(chmod), await writes(chmod)]).toEqual([false, false])
    expect([await writes('put(open_map("z/store"), "a").close()'), await writes(check)]).toEqual([true, false])
  })

  it('for a write to a GDBM file that the start has made', async () => {
    const writes = await open('open("z/made", "wb").write(open("z/store", "rb").read())', scene, GDBM)
    const put = (letter: string) => writes(`put(open_map("z/made"), "${letter}").close()`)
    expect([await put('a'), await put('b')]).toEqual([false, true])
  })

  it.each([{}, { keepreader: true }])('each time that it maps and changes a GDBM file, with %o', async (options) => {
    const writes = await open('', scene, GDBM, options)
    const verdicts: boolean[] = []
    for (const letter of 'abba') verdicts.push(await writes(`put(open_map("z/store"), "${letter}").close()`))
    expect(verdicts).toEqual([false, true, true, false])
  })
})
