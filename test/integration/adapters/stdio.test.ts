import { readdirSync, readFileSync, readlinkSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { ANSWER_BYTES_MAX, LedgerBudget, NO_ROOM } from '../../../src/adapters/budget.ts'
import { nextFileTime } from '../../../src/adapters/changes.ts'
import { type AdapterOptions, DEFAULT_OPTIONS } from '../../../src/adapters/options.ts'
import { StdioAdapter } from '../../../src/adapters/stdio/adapter.ts'
import { retries } from '../../../src/adapters/undo-request.ts'
import { PROGRAM_VARIABLES } from '../../../src/adapters/wasi.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { writeTree } from '../../helpers/trees.ts'

const LEDGER = { time: 1234, hash: 'abcd' }

/** The adapted program is a shell, so each message is a script. */
async function open(options: Partial<AdapterOptions> = {}, words = ['sh']) {
  const state = writeTree(join(await makeTempDir(), 'state'), { a: 'first', 'folder/b': 'second' })
  symlinkSync('a', join(state, 'link'))
  const adapter = new StdioAdapter(words, { ...DEFAULT_OPTIONS, timeout: 600, ...options }, state)
  const ask = (message: string | Buffer, user = 'ann', readOnly = false) =>
    adapter.handle({ user, bytes: Buffer.from(message), readOnly }, LEDGER)
  return { state, adapter, ask }
}

function expectUntouched(state: string): void {
  expect(readdirSync(state, { recursive: true }).sort()).toEqual(['a', 'folder', 'folder/b', 'link'])
  expect(['a', 'folder/b'].map((path) => readFileSync(join(state, path), 'utf8'))).toEqual(['first', 'second'])
  expect(readlinkSync(join(state, 'link'))).toBe('a')
}

beforeEach(() => void vi.spyOn(console, 'error').mockImplementation(() => {}))
afterEach(() => void vi.restoreAllMocks())

describe('the stdio adapter', () => {
  it('runs the program in the state, and tells it user and time', async () => {
    const { ask } = await open()
    const script = 'cat a; echo " $HP_USER $HP_TIME $HP_LEDGER $HP_REQUEST $HP_READONLY"; echo private >&2'
    expect(await ask(script, 'bob', true)).toBe('first bob 1234 abcd 0 1\n')
    expect(await ask(script)).toBe('first ann 1234 abcd 1 \n')
  })

  it("sets SOURCE_DATE_EPOCH to the ledger's time, unless the project sets it", async () => {
    const { ask } = await open()
    expect(await ask('echo $SOURCE_DATE_EPOCH')).toBe('1234\n')
    PROGRAM_VARIABLES.SOURCE_DATE_EPOCH = '7'
    onTestFinished(() => void delete PROGRAM_VARIABLES.SOURCE_DATE_EPOCH)
    expect(await ask('echo $SOURCE_DATE_EPOCH $HP_TIME')).toBe('7 1234\n')
  })

  it.each(['abc', 'abc\n', 'a\r\n\n', '\n', ''])('passes %j on and back as it is', async (text) => {
    const [plain, withArguments] = [await open({}, ['cat']), await open({ input: 'arguments' }, ['cat'])]
    expect([await plain.ask(text), await withArguments.ask(`-\n${text}`)]).toEqual([text, text])
    expect(Number(await (await open({}, ['wc', '-c'])).ask(text))).toBe(text.length)
  })

  it('ends a text with a line end under the option "lines", and leaves other bytes alone', async () => {
    expect(await (await open({ lines: true }, ['wc', '-c'])).ask('abc')).toMatch(/^ *4$/)
    expect(await (await open({ lines: true }, ['cat'])).ask(Buffer.of(255, 10))).toEqual(Buffer.of(255, 10))
  })

  it.each([
    ['exit 3', 'the program exited with 3'],
    ['kill -9 $$', 'the program was killed by SIGKILL'],
    ['yes', `the program wrote more than ${ANSWER_BYTES_MAX} bytes`]
  ])('refuses a request that ends in `%s`, and serves the next', async (end, message) => {
    const { state, ask } = await open()
    await expect(ask(`echo private >&2; ${end}`)).rejects.toMatchObject({ name: 'Refusal', message })
    expectUntouched(state)
    expect(await ask('cat a')).toBe('first')
  })

  it('ends a hanging program with its children, and the rest of its user’s ledger', async () => {
    const { state, adapter, ask } = await open({ timeout: 0.2 })
    await expect(ask('sleep 1000 & sleep 1000')).rejects.toThrow('took more than')
    expectUntouched(state)
    await expect(ask('sleep 1000')).rejects.toThrow('an earlier request of yours')
    await adapter.endLedger()
    await expect(ask('sleep 1000')).rejects.toThrow('took more than')
  })

  it('shows standard error if the program asks for that', async () => {
    const { ask } = await open({ stderr: true })
    expect(await ask('echo out; echo err >&2')).toBe('out\nerr\n')
    await expect(ask('echo why >&2; exit 1')).rejects.toThrow('the program exited with 1: why')
  })

  it.each([
    'echo > a',
    'rm folder/b',
    'mkdir new',
    'mv link other',
    'chmod +x a',
    'echo x > a; touch -t 200101010000 a'
  ])('has the node undo a failed request that has done `%s`, and gives its refusal in the next run', async (damage) => {
    const { ask, state } = await open()
    // The state's first files must not pass for writes of the request.
    await nextFileTime()
    const undo = vi.spyOn(retries, 'undo').mockRejectedValue(new Error('undone'))
    vi.spyOn(retries, 'areOffered', 'get').mockReturnValue(true)
    await expect(ask(`${damage}; exit 1`)).rejects.toThrow('undone')
    vi.spyOn(retries, 'noted').mockReturnValue(undo.mock.lastCall?.[0])
    await expect(ask('echo > ran')).rejects.toThrow('the program exited with 1')
    expect(readdirSync(state)).not.toContain('ran')
  })

  it('fails the ledger where the nodes cannot undo a request, and the trial of a program that is missing', async () => {
    vi.spyOn(process, 'exit').mockImplementation(() => {
      throw new Error('the ledger fails')
    })
    await expect((await open()).ask('echo > torn; exit 1')).rejects.toThrow('the ledger fails')
    vi.stubEnv('HP_TRIAL', '1')
    onTestFinished(() => void vi.unstubAllEnvs())
    await (await open()).adapter.endLedger()
    await expect((await open({}, ['no-such-program'])).adapter.endLedger()).rejects.toThrow('the ledger fails')
    const { adapter, state } = await open({}, ['state/script'])
    writeFileSync(join(state, 'script'), '#!/usr/bin/env no-such-interpreter\n', { mode: 0o755 })
    await expect(adapter.endLedger()).rejects.toThrow('the ledger fails')
  })
})

describe('the budget of a ledger', () => {
  it('ends after its requests, and after three timeouts', () => {
    const counted = new LedgerBudget(2)
    expect(['a', 'b', 'c'].map((user) => counted.admit(user))).toEqual([null, null, expect.stringContaining('not run')])
    const timed = new LedgerBudget(100)
    for (const user of ['a', 'b', 'c']) timed.noteTimeout(user)
    expect(timed.admit('d')).toContain('no time left')
  })

  it('keeps places for other users when one sends too many requests', () => {
    const budget = new LedgerBudget(8)
    const admitted = [...'aaaaaaaaabcd'].filter((user) => budget.admit(user) === null)
    expect(admitted.join('')).toBe('aaaaaabc')
  })

  it('counts the escapes of an answer, and leaves room for other users', () => {
    const budget = new LedgerBudget(100)
    const lines = Buffer.alloc(ANSWER_BYTES_MAX / 2, '\n')
    expect(['a', 'a', 'b'].map((user) => budget.book(user, lines))).toEqual([null, NO_ROOM, null])
  })

  it('does not advise to repeat a request whose answer fits no ledger', () => {
    const budget = new LedgerBudget(100)
    expect(budget.book('a', Buffer.alloc(ANSWER_BYTES_MAX, '\n'))).toMatch(/too large for any ledger: ask for less/)
    expect(budget.book('a', Buffer.alloc(ANSWER_BYTES_MAX))).toBeNull()
  })
})
