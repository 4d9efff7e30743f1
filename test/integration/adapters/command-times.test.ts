/** The times of a command's files, through the node's own runner, state and replica. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import type { AdapterOptions } from '../../../src/adapters/options.ts'
import { openAdapted } from '../../helpers/adapted.ts'
import { installed } from '../../helpers/devnet-talk.ts'
import { skipFor } from '../../helpers/needs.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'

const FILES = { 'bin/db': '1', 'state/Makefile': 'page: price\n\t@cp price page\n', 'state/d/old': '' }
const LIST = 'find . -printf "%p %T@\\n" | sort; ls -A; stat -c "%n %.9Y" . * d/*'

const open = (adapteroptions: Partial<AdapterOptions> = {}, json = {}, keys = {}) =>
  openAdapted(
    { adapter: 'stdio', binary: 'sh', adapteroptions: { lines: true, ...adapteroptions }, ...json },
    FILES,
    keys
  )

describe("a command's files", skipFor(findTracingLack()), () => {
  it('show make and cp -u what has changed, within a ledger and after a restart', installed('make'), async () => {
    const { send, read } = await open({ stderr: true })
    const publish = 'make -s && cp -u price copy && cat page copy'
    const ask = async (scripts: string[], continues = true) => (await send(scripts, { continues })).answers.at(-1)
    expect(await ask(['echo 1 > price', publish])).toBe('1\n1')
    expect(await ask(['echo 2 > price', publish])).toBe('2\n2')
    await ask(['echo 3 > price'])
    expect(await read('make -q 2>/dev/null; echo $?')).toBe('1')
    expect(await ask([publish], false)).toBe('3\n3')
    expect([await read('make -q 2>/dev/null; echo $?'), await ask(['make'])]).toEqual([
      '0',
      "make: 'page' is up to date."
    ])
    // make warns of a file from the future.
    const scripts = Array.from({ length: 12 }, (_, at) => `echo ${at} > price; ${publish}`)
    expect((await send(scripts)).answers).toEqual(scripts.map((_, at) => `${at}\n${at}`))
  })

  it.each(['on', 'off'])('have the same times in ledgers and in reads, with the sandbox %s', async (sandbox) => {
    const { send, read } = await open({ times: true }, {}, { sandbox })
    await send(['echo > a', 'echo > "d/größe"'])
    await send(['touch -d @1000000000.5 set; ln -s set link; mv d/old d/moved', 'echo > d/new; exit 1'])
    const [seen = ''] = (await send([LIST])).answers
    const inLedger = seen.replace(/^.*\.hp-times.*\n/gm, sandbox === 'on' ? 'the record is listed' : '')
    expect(inLedger).toContain('set 1000000000.500000000')
    expect(await read(LIST)).toBe(inLedger)
    for (const script of [
      'stat -c %.9Y a',
      'find d -name "g*" -printf %T@',
      'date -r d/moved +%s.%N',
      'stat -c %.9Y $HOME/a'
    ])
      expect([await read(script)], script).toEqual((await send([script])).answers)
  })

  it('have those times in a read by any path, whatever an earlier read has done', installed('sqlite3'), async () => {
    const { send, read } = await open()
    await send(['echo > a; ln -s a link', 'sqlite3 db "create table t(a)"'])
    const scripts = [
      'stat -c %.9Y /hp-contract/state/a',
      'stat -c %.9Y - < a',
      'stat -c %.9Y d',
      'stat -c %.9Y .',
      'stat -c %.9Y link',
      'stat -c %.9Y db',
      'cd d; stat -c %.9Y ../../state/d/old; pwd -P'
    ]
    const { answers } = await send(scripts)
    for (const [at, script] of scripts.entries()) {
      expect(await read('echo > lock; echo > d/lock; rm lock d/lock; echo done')).toBe('done')
      expect(await read(script), script).toBe(answers[at])
    }
  })

  it('do not seem to get a new time from a read', async () => {
    const { send, read } = await open()
    const { answers } = await send(['echo > a', 'stat -c %.9Y a'])
    for (const script of ['touch a', 'touch -d @1000 a', 'echo > a', 'echo > b; mv b a'])
      expect(await read(`${script}; echo saved`), script).toMatch(/nothing was saved.*"state\/a"/)
    expect(await read('stat -c %.9Y a')).toBe(answers[1])
  })

  it('get the same record whether or not a node has restarted', async () => {
    const ledgers = [
      ['echo a > a; ln a b; mkdir -m 500 e; echo > run/pid', 'echo 2 > $HP_BIN/db'],
      [],
      [
        'rm .hp-times; echo > /tmp/t; stat -c %.9Y /tmp/t run $HP_BIN $HP_BIN/hp-adapter.mjs',
        'echo > .hp-times',
        'exit 1',
        LIST
      ],
      ['echo b > b; mv d f', LIST.replace('d/*', 'f/*')]
    ]
    const results = []
    for (const continues of [true, false]) {
      const { send } = await open({ local: ['state/run/'] }, { data: ['bin/db'] })
      const seen = []
      for (const scripts of ledgers) seen.push(await send(scripts, { continues }))
      results.push(seen.map(({ answers, stateRoot, status }) => ({ answers, stateRoot, status })))
    }
    expect(results[1]).toEqual(results[0])
    expect(results[0]?.map(({ status }) => status)).toEqual(['ok', 'ok', 'ok', 'ok'])
    expect(results[0]?.[2]?.answers[1]).toContain('holds the times of its files')
  })

  it('get the same times from several requests in one ledger, whether or not a node has restarted', async () => {
    const code = "-c 'stat -c %.9Y $HP_BIN/db /tmp'"
    const list = `-c 'find . -printf "%p %T@\\n" | sort'`
    const ledgers = [
      ["-c 'echo a > a; ln a b'", "-c 'cp -p a c; mv d f; echo > f/t; rm f/t'", "-c 'echo > g; exit 1'", list],
      ["'never run", code, "-c 'echo a > a'", code, list],
      [list]
    ]
    const results: { answers: string[]; stateRoot: unknown }[][] = []
    for (const continues of [true, false]) {
      const { send } = await open({ input: 'arguments' })
      const seen = []
      for (const scripts of ledgers) seen.push(await send(scripts, { continues }))
      results.push(seen.map(({ answers, stateRoot }) => ({ answers, stateRoot })))
    }
    expect(results[1]).toEqual(results[0])
    const timeOf = (ledger: number, name: string) =>
      Number(new RegExp(`^./${name} (.*)`, 'm').exec(results[0]?.[ledger]?.answers.at(-1) ?? '')?.[1])
    expect([timeOf(0, 'c'), timeOf(2, 'c'), timeOf(2, 'b')]).toEqual(Array(3).fill(timeOf(0, 'a')))
    expect(timeOf(1, 'a')).toBeGreaterThan(timeOf(0, 'a'))
    expect(timeOf(2, 'a')).toBe(timeOf(1, 'a'))
  })

  it.each([{}, { local: ['state/pid'] }])('fail no ledger by their modes, with %j', async (options) => {
    const { send } = await open(options)
    const ask = async (...scripts: string[]) => (await send(scripts, { continues: true })).answers
    expect(await ask('chmod 500 .; echo 1')).toEqual(['1'])
    expect(await ask('echo 2 > d/new; chmod -R 644 d 2>/dev/null; echo 2', 'echo 3')).toEqual(['2', '3'])
    expect(await ask('chmod 300 d; echo 4', 'chmod 600 d; exit 1', 'cat d/new')).toEqual([
      '4',
      'the program exited with 1',
      '2'
    ])
  })

  it.each([{ times: false }, { world: false }])('have no record with %j', async (options) => {
    const { send, dir } = await open(options)
    await send(['echo > a'])
    expect(existsSync(join(dir, 'state/.hp-times'))).toBe(false)
  })
})
