import { cpSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import type { Execution } from '../../../src/contract/index.ts'
import { DEFAULT_LIMITS } from '../../../src/contract/limits.ts'
import { AnswerReader } from '../../../src/contract/resident/frames.ts'
import { IS_LONG } from '../../helpers/long.ts'
import { NEEDS_LINUX, skipFor } from '../../helpers/needs.ts'
import { needsLanguage } from '../../helpers/projects.ts'
import {
  keyOf,
  makeDir,
  makeExecution,
  makeRunner,
  NODE,
  type TestOptions,
  textOf,
  until
} from '../../unit/contract/helpers.ts'
import { makeContractDir } from '../../unit/contract/hotpocket-helpers.ts'
import { WAYS } from '../../unit/contract/ways.ts'

const PROGRAM = readFileSync(join(PACKAGE_DIR, 'test/fixtures/contracts/resident.cjs'), 'utf8')
const UNL = [NODE, keyOf(0xbb)]
const USER = keyOf(0x100)

const USUAL_WAYS = WAYS.filter(({ name }) => ['the launcher in a sandbox', 'the portable way'].includes(name))
const TESTED_WAYS = IS_LONG ? WAYS : USUAL_WAYS

describe.for(TESTED_WAYS)('a resident program, by $name', ({ name, needs, options, lacksPs, isSandboxed }) => {
  function makeResident(more: TestOptions = {}) {
    const given = { ...options(), dir: makeContractDir(), args: ['-e', PROGRAM], settings: ['resident=true'], ...more }
    const runner = makeRunner(process.execPath, given)
    let seq = 0
    /** Returns the user's output, or the reason of the failure. */
    const run = async (code = ';', execution: Partial<Execution> = {}) => {
      const outcome = await runner.execute({ ...makeExecution([[code]], ++seq, UNL), continues: true, ...execution })
      return outcome.reason ?? textOf(outcome)
    }
    return { runner, run }
  }

  it('stays only while its memory can be trusted', needs, async () => {
    const { runner, run } = makeResident()
    expect([await run(), await run()]).toEqual(['1', '2'])
    expect([await run(';', { continues: false }), await run()]).toEqual(['1', '2'])
    expect([await run('process.exit(3)'), await run()]).toEqual(['exit code 3', '1'])
    runner.setLimits({ userOutputBytes: 1000 })
    expect([await run(), await run()]).toEqual(['1', '2'])
    const atMs = async (timeMs: number) => await run(';', { timeMs })
    expect([await atMs(300_000), await atMs(599_999), await atMs(600_000)]).toEqual(['1', '2', '1'])
    const program = { hash: keyOf(1), binary: process.execPath, args: ['-e', PROGRAM], settings: ['resident=true'] }
    expect(await run(';', { timeMs: 600_000, program })).toBe('1')
    const plain = { hash: keyOf(2), binary: '/bin/sh', args: ['-c', 'printf plain >&6'] }
    expect(await run(';', { timeMs: 600_000, program: plain })).toBe('plain')
  })

  it('restarts for each ledger on a cold node', needs, async () => {
    const { run } = makeResident({ keepsResident: false })
    expect([await run(), await run()]).toEqual(['1', '1'])
  })

  it('fails for an exit with 0, a wrong frame or a limit, and logs what it has printed', needs, async () => {
    const { runner, run } = makeResident({ limits: { userOutputBytes: 100 } })
    expect(await run('fs.writeSync(2, "one\\n")')).toBe('1')
    expect(await run('fs.writeSync(2, "two\\n"); process.exit(0)')).toContain('it exited without the frame "done"')
    expect(readFileSync(join(runner.dir, 'log/contract.stderr.log'), 'utf8')).toBe('one\ntwo\n')
    expect(await run('fs.writeSync(target, "hello\\n")')).toBe('it wrote a malformed frame')
    expect(
      [await run('return "x".repeat(90)'), await run('return "x".repeat(90)')].map(({ length }) => length)
    ).toEqual([92, 92])
    expect(await run('return "x".repeat(100)')).toBe('output limit of 100 bytes for a user')
    runner.setLimits({ execTimeoutMs: 200 })
    expect(await run('for (;;);')).toBe('wall time limit of 200 ms')
  })

  it('gets a hint in its log at what the program lacks, also if it goes on', needs, async () => {
    const { runner, run } = makeResident()
    const print = (text: string) => `fs.writeSync(2, ${JSON.stringify(text)})`
    await run(`try { require('@hp-nowhere/dates/format') } catch (error) { fs.writeSync(2, error.message) }`)
    await run(print("ModuleNotFoundError: No module named 'numpy.linalg'"))
    await run(print("Cannot find module './own.js'; Cannot find package '\x1b[2J'; Cannot find module '/usr/a'"))
    await run(print('was compiled against a different Node.js version using NODE_MODULE_VERSION 115'))
    await run(`${print('a node must start this contract')}; process.exit(1)`)
    expect(readFileSync(join(runner.dir, 'log/contract.stderr.log'), 'utf8').match(/^\[hp-p2p\].*/gm)).toEqual(
      ['`npm install --prefix bin @hp-nowhere/dates`', 'If numpy belongs', 'compiled part', 'cannot be resident'].map(
        (words) => expect.stringContaining(words)
      )
    )
  })

  it.for<[string, TestOptions]>([
    ['on a node', {}],
    ['under check, which never suspends it', { intercept: (spec, fds, start) => start(spec, fds) }]
  ])('has the CPU time limit for each execution %s', lacksPs ? skipFor('needs ps') : needs, async ([, more]) => {
    const { run } = makeResident({ ...more, limits: { cpuSeconds: 2 } })
    const burn =
      'const before = process.cpuUsage(); for (let used = {}; !(used.user + used.system > 6e5); ) used = process.cpuUsage(before)'
    for (const count of ['1', '2', '3', '4']) expect(await run(burn)).toBe(count)
    expect(await run('for (;;);')).toBe('CPU time limit of 2 s')
  })

  it('cannot write between two ledgers, nor can its children', needs.skip ? needs : NEEDS_LINUX, async () => {
    const { runner, run } = makeResident()
    const ticks = join(runner.dir, 'state/ticks')
    writeFileSync(ticks, '')
    const grow = 'for (const { size } = fs.statSync("state/ticks"); fs.statSync("state/ticks").size === size; );'
    const script = 'while :; do printf x >>state/ticks; done'
    const spawn = (script: string) =>
      `require('child_process').spawn('/bin/sh', ['-c', '${script}'], { stdio: 'ignore' })`
    // The node knows the program's processes from an earlier ledger, and must notice the new one.
    await run(`${spawn('exec sleep 1000')}`)
    await run(`${spawn(script)}; ${grow}`)
    // A running child would write thousands of bytes between two polls.
    let [size, looks] = [-1, 0]
    await until(() => {
      looks = statSync(ticks).size === size ? looks + 1 : 0
      size = statSync(ticks).size
      return looks > 30
    })
    expect(await run(grow)).toBe('3')
  })

  if (isSandboxed) {
    it('never sees a secret that was replaced while it stood still', needs, async () => {
      const key = join(makeDir(), 'key')
      writeFileSync(key, 'old')
      const { run } = makeResident({ sandbox: { mode: 'on', paths: [join(key, '..')] }, secretPaths: [key] })
      const code = `try { return fs.readFileSync(${JSON.stringify(key)}) } catch { return 'hidden' }`
      expect([await run(code), await run(code)]).toEqual(['1 hidden', '2 hidden'])
      writeFileSync(`${key}.new`, 'new')
      renameSync(`${key}.new`, key)
      expect(await run(code)).toBe('1 hidden')
    })

    it('restarts before what it leaves in /tmp fails a ledger', needs, async () => {
      const { run } = makeResident({ limits: { tmpBytes: 10 * 1024 * 1024 } })
      const litter = 'fs.appendFileSync("/tmp/litter", Buffer.alloc(2 * 1024 * 1024))'
      for (const count of ['1', '2', '3', '4', '1', '2']) expect(await run(litter)).toBe(count)
    })
  }

  // The POSIX fallback reads the whole state after each ledger.
  if (!name.includes('portable')) {
    it(
      'starts anew if it keeps a state file mapped for writing',
      needs.skip ? needs : needsLanguage('python'),
      async () => {
        const script = `import mmap, os, time
file = open("state/mapped", "r+b")
memory = mmap.mmap(file.fileno(), 0, access=getattr(mmap, os.environ["ACCESS"]))
print(flush=True)
time.sleep(600)`
        const { runner, run } = makeResident()
        writeFileSync(join(runner.dir, 'state/mapped'), 'x')
        const map = (access: string) => `const ready = fs.openSync('state/${access}', 'w')
        const options = { stdio: ['ignore', ready, 2], env: { ...process.env, ACCESS: '${access}' } }
        require('child_process').spawn('/usr/bin/env', ['python3', '-c', ${JSON.stringify(script)}], options)
        while (fs.fstatSync(ready).size === 0);`
        expect([await run(map('ACCESS_READ')), await run(map('ACCESS_WRITE')), await run()]).toEqual(['1', '2', '1'])
      }
    )
  }

  it('restarts if it answers without reading its frames', needs, async () => {
    const script = `printf 'output ${USER} 1\\nxdone - 0\\n' >&4; exec sleep 600`
    const runner = makeRunner('/bin/sh', { ...options(), args: ['-c', script], settings: ['resident=true'] })
    for (const seq of [1, 2]) {
      const execution = makeExecution([['x'.repeat(17 * 1024 * 1024)]], seq, UNL)
      expect(textOf(await runner.execute({ ...execution, continues: true }))).toBe('x')
    }
  })

  it('talks on the party line, where no message outlasts its ledger', needs, async () => {
    const nodes = UNL.map((publicKey) => makeResident({ publicKey }))
    for (const [index, { runner }] of nodes.entries()) {
      runner.setNplPeers(() => UNL)
      runner.onNpl = (message) => nodes[1 - index]?.runner.deliverNpl({ ...message, sender: UNL[index] as string })
    }
    for (const count of [1, 2]) {
      const code = `for (const word of ['first ${count}', 'x'.repeat(131072)]) write('party', '-', word)
        const heard = new Map()
        while (heard.size < 2) { const { key, body } = read(); if (!heard.has(key)) heard.set(key, body) }
        return [...heard].sort()`
      const heard = UNL.toSorted().map((key) => `${key},first ${count}`)
      expect(await Promise.all(nodes.map(({ run }) => run(code)))).toEqual(UNL.map(() => `${count} ${heard}`))
    }
  })

  it('serves reads on a copy of the state, which may advance', needs, async () => {
    const dir = makeContractDir()
    const stateDir = join(dir, 'hist/copy/state')
    cpSync(join(dir, 'state'), stateDir, { recursive: true })
    const { run } = makeResident({ dir, readOnly: { stateDir } })
    for (const count of [1, 2]) {
      writeFileSync(join(stateDir, 'value'), `value ${count}`)
      const answer = await run('return [ledger.readonly, ledger.state, fs.readFileSync("state/value")]', {
        stateRoot: keyOf(count)
      })
      expect(answer).toBe(`${count} true,${keyOf(count)},value ${count}`)
    }
  })
})

describe('the frames of a resident program', () => {
  function readAll(chunks: string[]) {
    const said: string[] = []
    const reader = new AnswerReader(makeExecution([['x']]), DEFAULT_LIMITS, (message) => said.push(String(message)))
    const left = chunks.map((chunk) => reader.take(Buffer.from(chunk))).reduce((sum, bytes) => sum + bytes)
    return { said, left, isDone: reader.isDone, outputs: reader.outputs.map(({ content }) => String(content)) }
  }

  it('are the same however the bytes are cut', () => {
    const text = `output ${USER} 2\na\nparty - 0\noutput ${USER} 0\nparty - 3\nb cdone - 0\nrest`.replace(
      'done',
      `output ${USER} 1\nddone`
    )
    const expected = { said: ['b c'], left: 4, isDone: true, outputs: ['a\nd'] }
    expect(readAll([...text])).toEqual(expected)
    for (let cut = 0; cut < text.length; cut++) expect(readAll([text.slice(0, cut), text.slice(cut)])).toEqual(expected)
  })

  it.each([
    ['x'.repeat(96), 'malformed'],
    ['done - 1\nx', 'malformed'],
    [`output ${USER} -1\n`, 'malformed'],
    [`output ${keyOf(7)} 1\n`, 'whom the ledger does not list'],
    [`output ${USER} 99999999999\n`, 'output limit'],
    ['party - 131073\n', 'party line message of more than']
  ])('are refused before their bytes come: %j', (text, reason) => {
    expect(() => readAll([text])).toThrow(reason)
  })
})
