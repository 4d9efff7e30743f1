import { appendFileSync, mkdtempSync, renameSync, rmSync, writeFileSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { encodeFrame, type FrameKind } from '../../../src/base/codec/frames.ts'
import { LedgerLogs, readTimedTail } from '../../../src/base/logs/index.ts'
import type { Ledger, LedgerHeader } from '../../../src/base/model/index.ts'
import { CLOCK_KEY } from '../../../src/base/model/jobs.ts'
import type { ContractLimits } from '../../../src/contract/index.ts'
import { LogFile } from '../../../src/contract/log-files.ts'
import { LogTimes } from '../../../src/contract/log-times.ts'
import type { RequestFilter } from '../../../src/operator/admin-api/request-list.ts'
import { rowsOf } from '../../../src/operator/requests/rows.ts'
import { searchRequests } from '../../../src/operator/requests/search.ts'
import { describeRequest } from '../../../src/sdk/node/error-log.ts'
import type { LedgerStore } from '../../../src/storage/ledger/index.ts'

const [ADA, BOB, HASH] = ['a', 'b', 'c'].map((digit) => digit.repeat(64)) as [string, string, string]

const frame = (id: string, kind: FrameKind, text: string): string =>
  Buffer.from(encodeFrame({ id, kind, payload: Buffer.from(text) })).toString()

type Contents = [user: string, content: string][]

function list(inputs: Contents, outputs: Contents, { stderr = '', status = 'ok', filter = {} as RequestFilter } = {}) {
  const toBytes = (all: Contents) => all.map(([user, text]) => ({ user, content: Buffer.from(text, 'latin1') }))
  const ledger = { hash: HASH, header: { seq: 7, timeMs: 0 }, inputs: toBytes(inputs) } as unknown as Ledger
  const lines = (stderr.match(/.*\n/g) ?? []).map((text) => ({
    timeMs: 1,
    stream: 'stderr' as const,
    text: text.trimEnd()
  }))
  const next = { result: { status } } as LedgerHeader
  return [
    ...rowsOf({ ledger, config: {}, next, outputs: toBytes(outputs), lines }, filter, { textLength: 40 })
  ].reverse()
}

const outcomes = (...args: Parameters<typeof list>) =>
  list(...args).map(({ call, outcome, answer }) => [call.text, outcome, answer?.text])

describe('the list of requests', () => {
  it('pairs frames by user and id, and hides the clock', () => {
    const inputs: Contents = [
      [CLOCK_KEY, '\n'],
      [ADA, frame('1', 'request', 'one') + frame('2', 'confirm', 'two')],
      [BOB, frame('1', 'request', 'three')]
    ]
    const ofAda =
      frame('-', 'text', 'news') + frame('2', 'confirm', 'two') + frame('2', 'error', 'no') + frame('1', 'json', '1')
    const outputs: Contents = [
      [ADA, ofAda],
      [BOB, frame('1', 'text', 'error: only a word')]
    ]
    expect(outcomes(inputs, outputs)).toEqual([
      ['one', 'ok', '1'],
      ['two', 'error', 'no'],
      ['three', 'ok', 'error: only a word']
    ])
    expect(outcomes(inputs, outputs, { filter: { failed: true } })).toEqual([['two', 'error', 'no']])
    expect(outcomes(inputs, outputs, { filter: { user: 'bbbbbbbb' } })).toHaveLength(1)
    expect(outcomes(inputs, outputs, { status: 'void' })[0]).toEqual(['one', 'failed', undefined])
    expect(outcomes(inputs, [], { status: 'state-only' })[0]).toEqual(['one', 'unknown', undefined])
  })

  it('does not guess which of several lines an answer belongs to', () => {
    const rows = list(
      [
        [ADA, 'a\n'],
        [ADA, 'b\n'],
        [BOB, 'c\n']
      ],
      [
        [ADA, '1\nerror: no\n'],
        [BOB, 'error: never\n']
      ],
      { filter: { failed: true } }
    )
    expect(rows.map(({ outcome, isAnswerShared }) => [outcome, isAnswerShared])).toEqual([
      ['ok', true],
      ['ok', true],
      ['error', undefined]
    ])
  })

  it('takes no message of the contract for the answer to a frame', () => {
    const news = frame('-', 'text', 'news')
    const inputs: Contents = [
      [ADA, frame('1', 'request', 'unanswered')],
      [BOB, frame('-', 'request', 'no id')]
    ]
    const outputs: Contents = [
      [ADA, news],
      [BOB, news + frame('-', 'error', 'no')]
    ]
    expect(list(inputs, outputs).map(({ answer }) => answer?.text)).toEqual([undefined, 'news\nerror: no'])
  })

  it('reads the status of an adapted server, and searches beyond what it shows', () => {
    const inputs: Contents = [[ADA, frame('1', 'request', `POST /${'x'.repeat(99)} Needle`)]]
    const [row] = list(inputs, [[ADA, '\x1e1 bytes HTTP 500\\n\\n\xff\n']], { filter: { text: 'needle' } })
    expect(row).toMatchObject({ outcome: 'error', call: { isCut: true }, answer: { text: 'HTTP 500', isCut: true } })
  })

  it('inflates only so much of one ledger, and still lists every call', () => {
    // zlib ignores the zeros, which keep each body below the limit for its growth.
    const body = Buffer.concat([gzipSync('a'.repeat(3 * 1024 * 1024)), Buffer.alloc(32 * 1024)])
    const sent = `POST / HTTP/1.1\ncontent-encoding: gzip\n\n${body.toString('latin1')}`
    const rows = list(Array(20).fill([ADA, sent]), [])
    expect(rows).toHaveLength(20)
    expect(rows.filter(({ call }) => call.decoded)).toHaveLength(5)
  })

  it('finds a call by what its user has typed, and by what was sent', () => {
    const sent = 'post "\\"M\\u00fcller\\""'
    for (const text of ['müller', '"Müller"', 'u00fc']) {
      const rows = list([[ADA, sent]], [], { filter: { text } })
      expect(rows).toMatchObject([{ call: { text: sent, decoded: { text: 'post "\\"Müller\\""' } } }])
    }
  })

  it('finds the words of a search in any order, in the call and in the answer', () => {
    const find = (text: string) => list([[ADA, 'order 3 red pens']], [[ADA, 'sold out']], { filter: { text } }).length
    expect(['pens order', 'pens  sold', 'blue pens'].map(find)).toEqual([1, 1, 0])
  })

  it('finds what a form has posted to the API', () => {
    const find = (sent: string, text: string) => list([[ADA, sent]], [], { filter: { text } }).length
    expect(find('mail=ada%40example.org', 'ada@example.org')).toBe(1)
    expect(find('name=Ada+Lovelace', 'ada lovelace')).toBe(1)
    expect(find('greet M%C3%BCller 100%', 'müller 100%')).toBe(1)
    expect(find('name=Ada+Lovelace', 'ada byron')).toBe(0)
  })

  it('gives a logged error to its request alone, and marks all other lines as shared', () => {
    const head = (user: string) =>
      `2026-01-01T00:00:00.000Z ${describeRequest(user, '1', 'x', false)} failed in ledger ${HASH}:\n`
    const stderr = `${head(ADA)}Error: one\n    at f\nstray\n${head(BOB)}Traceback (most recent call last):\n  File\nKeyError: two\n\nlast\n`
    const rows = list(
      [
        [ADA, frame('1', 'request', 'x')],
        [BOB, frame('1', 'request', 'x')]
      ],
      [],
      { stderr }
    )
    expect(
      rows.map(({ logged }) => logged.slice(1).map(({ text, isShared }) => (isShared ? `?${text}` : text)))
    ).toEqual([
      ['Error: one', '    at f', '?stray', '?last'],
      ['Traceback (most recent call last):', '  File', 'KeyError: two', '?stray', '?last']
    ])
  })

  const headOf = (what: string, hash = HASH) => `2026-01-01T00:00:00.000Z ${what} failed in ledger ${hash}:\n`
  const ownLines = (users: string[], stderr: string) =>
    list(
      users.map((user) => [user, frame('1', 'request', 'x')]),
      [],
      { stderr }
    ).map(({ logged }) => logged.filter(({ isShared }) => !isShared).map(({ text }) => text.replace(/^2026.*/, 'head')))
  const [ofAda, ofBob] = [ADA, BOB].map((user) => describeRequest(user, '1', 'x', false)) as [string, string]

  it("lets no user's text in an error pass for the error of another request", () => {
    const stderr = `${headOf(ofAda)}Error: real\n${headOf(ofBob)}Error: no item\n${headOf(ofAda, ADA)}Error: forged\n`
    expect(ownLines([ADA, BOB], stderr)[0]).toEqual(['head', 'Error: real'])
  })

  it("gives a ledger's only request no line of a job, and no error of onLedger", () => {
    expect(ownLines([ADA], 'mine\n')).toEqual([['mine']])
    expect(ownLines([CLOCK_KEY, ADA], 'of a job\n')).toEqual([[]])
    expect(ownLines([ADA], `${headOf(ofAda)}1\n${headOf('onLedger')}2\n`)).toEqual([['head', '1']])
  })

  it('hands a slow search back to its caller, after some progress', async () => {
    let now = 0
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => now)
    onTestFinished(() => clock.mockRestore())
    const store = {
      getGenesis: () => null,
      tip: () => ({ seq: 100 }),
      earlier: () => [],
      first: () => 1,
      rangeOf: async () => store,
      activity: { withInputs: async (seq: number) => [seq] },
      readRun: async (seqs: number[]) => ({ seqs }),
      outcome: async () => ({ next: null, outputs: null }),
      ledger: async (seq: number) => {
        now += 60_000
        return { hash: HASH, header: { seq, timeMs: 0 }, inputs: [{ user: ADA, content: Buffer.from('a') }] }
      }
    }
    const found = await searchRequests(store as unknown as LedgerStore, join(tmpdir(), HASH), { text: 'needle' })
    expect(found).toEqual({ requests: [], next: { ledger: 98 } })
  })
})

describe("the times of a contract's log", () => {
  function openLog() {
    const dir = mkdtempSync(join(tmpdir(), 'hp-times-'))
    const path = join(dir, 'contract.stdout.log')
    const log = new LogFile(dir, 'contract.stdout.log', 1e6, 3)
    const times = new LogTimes(dir, 'contract.stdout.log', { logBytes: 1e5, logFiles: 3 } as ContractLimits)
    const logs = new LedgerLogs(dir)
    onTestFinished(async () => {
      for (const each of [log, times, logs]) await each.close()
      rmSync(dir, { recursive: true })
    })
    const print = (seq: number, text: string): void => {
      const bytes = Buffer.from(text, 'latin1')
      times.ledger = { seq, lcl: HASH }
      writeSync(log.open(), bytes)
      times.note(log.open(), bytes)
    }
    const read = async (seq: number, hash = HASH) => (await logs.linesOf(seq, hash)).map(({ text }) => text)
    return { dir, path, print, read }
  }

  it('find the lines of each ledger through rotations, and join a split character', async () => {
    const { path, print, read } = openLog()
    print(1, 'one\ncaf\xc3')
    print(1, '\xa9\r\n')
    renameSync(path, `${path}.1`)
    for (let seq = 2; seq < 3000; seq++) print(seq, `line ${seq}\n`)
    expect(await read(3000)).toEqual([])
    expect(await read(2999, ADA)).toEqual([])
    for (let seq = 2998; seq > 1; seq -= 7) expect(await read(seq)).toEqual([`line ${seq}`])
    expect(await read(1)).toEqual(['one', 'café'])
  })

  it('find an old ledger at once, also between those that a recovery has abandoned', async () => {
    const { print, read } = openLog()
    print(9, 'abandoned\n')
    print(5, 'five\n')
    for (let seq = 6; seq < 3000; seq++) print(seq, 'later\n')
    expect(await read(5)).toEqual(['five'])
  })

  it('show no line of another ledger after the log was emptied, and no time for a foreign line', async () => {
    const { dir, path, print, read } = openLog()
    print(1, 'old\n')
    writeFileSync(path, '')
    print(2, 'new\n')
    appendFileSync(path, 'foreign\n')
    expect([await read(2), await read(1)]).toEqual([['new'], []])
    expect((await readTimedTail(dir, 'stdout', 9, 999)).map(({ timeMs }) => timeMs)).toEqual([expect.any(Number), null])
  })
})
