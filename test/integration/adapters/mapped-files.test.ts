import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { FIRST_PART, parseRequest, parseResponse, SAVES_LATE } from '../../../src/adapters/http/message.js'
import { readMarks } from '../../../src/adapters/http/read-verdict.js'
import { ReadServer } from '../../../src/adapters/http/reader.js'
import { DEFAULT_OPTIONS } from '../../../src/adapters/options.js'
import { makeTempDir } from '../../helpers/cluster.js'
import { NEEDS_LINUX, NEEDS_PYTHON } from '../../helpers/needs.js'
import { type Tree, writeTree } from '../../helpers/trees.js'

/** Runs the code of each request. `put` reads the page first, so that tmpfs changes no time for the write. */
const serverOf = (start: string) => `
import http.server, mmap, os
def open_map(path):
    with open(path, "r+b") as file: return mmap.mmap(file.fileno(), 0)
def put(memory, letter): memory[4]; memory[4] = ord(letter); return memory
${start}
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        exec(self.headers["code"], globals())
        self.send_response(200); self.end_headers()
    do_POST = do_GET
    def log_message(*_): pass
http.server.HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()`

/** GDBM's magic number on a 64-bit machine, in a file of one block. */
const GDBM = Buffer.concat([Buffer.from('cf9a5713', 'hex'), Buffer.alloc(4092, 'a')])

interface Scene {
  others: Tree
  /** Of the copy. */
  place: string
}

/** Returns a function that tells whether a read with this code asks for a ledger. */
async function open(start: string, { others, place }: Scene, store: string | Buffer = 'aaaaa', more = {}) {
  const [dir, room] = [await makeTempDir(), mkdtempSync(join(place, 'hp-test-'))]
  const state = writeTree(join(dir, 'state'), { ...others, 'z/store': '' })
  writeFileSync(join(state, 'z/store'), store)
  mkdirSync(join(dir, 'own'))
  const words = ['/usr/bin/python3', '-c', serverOf(start)]
  const options = { ...DEFAULT_OPTIONS, timeout: 600, ...more }
  const reader = new ReadServer(words, options, state, join(dir, 'own'), join(room, 'copy'))
  onTestFinished(() => reader.stop().then(() => rmSync(room, { recursive: true })))
  const writes = async (code: string, method = 'GET'): Promise<boolean> => {
    const request = parseRequest(Buffer.from(`${method} /\nhost: a\ncode: ${code}`))
    const response = parseResponse(await reader.serve(request, '0', FIRST_PART))
    if (response.status === 503) return await writes(code, method)
    expect([200, 405]).toContain(response.status)
    const needsLedger = readMarks(response).cause !== null
    // No time tells whether the write came after the response, so its ledger must be ready to wait.
    if (needsLedger) expect(response.headers).toContainEqual(SAVES_LATE)
    return needsLedger
  }
  return writes
}

const many = Object.fromEntries(Array.from({ length: 1100 }, (_, at) => [`a/${at}`, '']))

describe.each([
  ['a small copy in memory', { others: {}, place: '/dev/shm' }],
  ['a large copy in memory', { others: many, place: '/dev/shm' }],
  ['a large copy on the disk', { others: many, place: tmpdir() }]
])('in %s, a read asks for a ledger', NEEDS_LINUX.skip ? NEEDS_LINUX : NEEDS_PYTHON, (_, scene) => {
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
