/** Command-line programs under the stdio adapter, with the node's own runner, sandbox and tracer. */
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import type { AdapterOptions } from '../../../src/adapters/options.ts'
import { LOG_FILES } from '../../../src/base/logs/index.ts'
import { keysOf } from '../../../src/cli/debug/check/scenario.ts'
import { contractPaths } from '../../../src/config/index.ts'
import { openAdapted, prepareAdapted } from '../../helpers/adapted.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { installed } from '../../helpers/devnet-talk.ts'
import { NEEDS_PYTHON, needs, skipFor } from '../../helpers/needs.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'
import { writeTree } from '../../helpers/trees.ts'

const ADAPTER = resolve('dist/program/hp-adapter.mjs')
const REFUSED = 'nothing was saved: send a request'
const WITH_X64_OPENSSL = process.arch === 'x64' ? installed('openssl') : needs('x86-64', false)
const FILES = { 'bin/db.json': '1', 'state/a': 'first', 'state/folder/b': 'second', 'state/old.log': 'x' }

/** By default the program is a shell, so each message is a script. Its answers lack their last line end. */
const open = (adapteroptions: Partial<AdapterOptions> = {}, json = {}, keys = {}) =>
  openAdapted(
    { adapter: 'stdio', binary: 'sh', adapteroptions: { lines: true, ...adapteroptions }, ...json },
    FILES,
    keys
  )

describe('a command', skipFor(findTracingLack()), () => {
  it('gets the bytes of a request, a read and a plain line, and answers with its own', async () => {
    const json = { adapter: 'stdio', binary: 'sh', binargs: ['-c', 'od -An -tx1 | tr -d " "'] }
    const { send, read } = await openAdapted(json, FILES)
    expect((await send(['a', 'a\n'])).answers).toEqual(['61\n', '610a\n'])
    expect([await read('a'), await read('a\n')]).toEqual(['61\n', '610a\n'])
    const users = [{ key: keysOf('user').publicKey, inputs: [Buffer.from('a\nb\r\nc')] }]
    const { outputs } = (await send([], { users })).outcome
    expect(outputs.map(({ content }) => Buffer.from(content).toString())).toEqual(['610a\n620d0a\n63\n'])
  })

  it("uses the bytecode of its Python modules, and not Python's compiler", NEEDS_PYTHON, async () => {
    const main =
      'import sys\nsys.addaudithook(lambda name, args: name == "compile" and print(args[1]))\nimport tool\nprint("ran")'
    const json = { adapter: 'stdio', binary: 'python3', binargs: ['bin/main.py'] }
    const { send, read } = await openAdapted(json, { 'bin/main.py': main, 'bin/tool/__init__.py': 'VALUE = 1' })
    expect([...(await send([''])).answers, await read('')]).toEqual(['ran\n', 'ran\n'])
  })

  it("is not replaced by the system's of that name when its own is hidden", async () => {
    const binary = join(writeTree(await makeTempDir(), { cat: '#!/bin/sh\necho own\n' }), 'cat')
    const { send } = await openAdapted({ adapter: 'stdio', binary }, FILES, { sandboxpaths: [] })
    expect((await send(['input'])).answers).toEqual([expect.stringContaining('not found')])
  })

  it("may be slow without the adapter's stack in its log", async () => {
    const { send, dir } = await open()
    expect((await send(['sleep 5.5; echo slept >&2'])).status).toBe('ok')
    await expect.poll(() => readFileSync(join(contractPaths(dir).log, LOG_FILES.stderr), 'utf8')).toBe('slept\n')
  })

  it('hides RDRAND and RDSEED from OpenSSL, whose variable BoringSSL reads too', WITH_X64_OPENSSL, async () => {
    const [settings = ''] = (await (await open()).send(['openssl info -cpusettings'])).answers
    const [usual = 0n, extended = 0n] = settings.match(/0x[0-9a-f]+/g)?.map(BigInt) ?? []
    expect([usual > 0n, (usual >> 62n) & 1n, (extended >> 18n) & 1n]).toEqual([true, 0n, 0n])
  })

  it('gets its arguments unchanged, streams that have names, and shows its exit code', async () => {
    const script = '[ "$1" = fail ] && exit 42; printf "<%s>" "$@"; cat /dev/stdin > /dev/stdout'
    const { send, read } = await open({ input: 'arguments' }, { binargs: ['-c', script, 'sh'] })
    const args = [
      'it\'s "so"',
      'two\nlines',
      '$(touch x) `id` $HOME *',
      'Привет 日本語 مرحبا',
      'state/a',
      'x=bin/b',
      ''
    ]
    const quoted = args.map((each) => `'${each.replaceAll("'", "'\\''")}'`).join(' ')
    const shown = `<${args.join('><')}>`
    const { answers } = await send([`${quoted}\nrest`, JSON.stringify(args), 'fail', "'", 'x'.repeat(120 * 1024)])
    expect(answers.slice(0, 4)).toEqual([
      `${shown}rest`,
      shown,
      'the program exited with 42',
      expect.stringContaining('quote')
    ])
    expect(answers[4]).toHaveLength(120 * 1024 + 2)
    expect([await read(JSON.stringify(args)), await read('fail')]).toEqual([shown, answers[2]])
  })

  it('keeps what a process in the background saves by a timer, which a read must not promise', async () => {
    const saving = (name: string) => `(sleep 30; date +%s > ${name}) >/dev/null 2>&1 & echo saved`
    const scripts = [saving('late'), 'cat late; date +%s.%N', saving('later'), 'cat later']
    const [one, other] = [await open(), await open()]
    expect(await one.read(saving('late'))).toMatch(/may have more to save: send a request.*"linger"/)
    const { answers, stateRoot } = await one.send(scripts)
    expect(answers).toEqual([
      'saved',
      expect.stringMatching(/^\d+\n\d+\.\d+$/),
      'saved',
      expect.stringMatching(/^\d+$/)
    ])
    expect(await other.send(scripts)).toMatchObject({ answers, stateRoot })
    expect(await (await open({ linger: 0 })).read('sleep 30 >/dev/null 2>&1 & echo found')).toBe('found')
  })

  it('fails if a process in the background is still at work at the timeout', async () => {
    const { send, dir } = await open({ timeout: 2 })
    const { answers } = await send(['echo > half; (while :; do :; done) >/dev/null 2>&1 & echo saved'])
    expect(answers).toEqual([expect.stringMatching(/still busy at the timeout|took more than/)])
    expect(existsSync(join(dir, 'state/half'))).toBe(false)
  })

  it('finds its folders empty in each run, whatever the last one has left', async () => {
    const { send, read, dir } = await open({ local: ['state/var/', 'state/pid'] })
    const script = `set -e; test ! -e pid; echo > pid; for at in $TMPDIR $XDG_CACHE_HOME $XDG_RUNTIME_DIR var; do ls -A $at; echo > $at/f; done; odd=/tmp/$(printf '\\377'); mkdir $odd $odd/in; chmod 0 $odd; echo new`
    expect(await read(script)).toBe('new')
    expect((await send([script, `${script}; exit 1`, script])).answers).toEqual([
      'new',
      'the program exited with 1',
      'new'
    ])
    expect([await read(script), await read(script)]).toEqual(['new', 'new'])
    expect([readdirSync(join(dir, 'state/var')), existsSync(join(dir, 'state/pid'))]).toEqual([[], false])
  })

  it.each(['on', 'off'])('may write scratch files in a read, but no data, with the sandbox %s', async (sandbox) => {
    const { send, read, fileOf } = await open(
      { disposable: ['state/deep/cache/'] },
      { data: ['bin/db.json'] },
      { sandbox }
    )
    const scratch = 'set -e; mkdir -p deep/cache; ls deep/cache; cp a deep/cache; cp a lock; cat lock; rm lock'
    expect(await read(scratch)).toBe('first')
    expect(await read('echo 2 > $HP_BIN/db.json; echo saved')).toContain(REFUSED)
    await send(['printf later > a'])
    const changes = [
      'echo >> a',
      'rm -r folder',
      'mv a c',
      'mv a $TMPDIR',
      'mkdir new',
      'chmod +x a',
      'ln -s a c',
      'touch c',
      'cd folder; truncate -s 0 b',
      'ln -s $HOME/c $TMPDIR/c; echo > $TMPDIR/c',
      '(sleep 0.05; echo > a) &',
      'echo 2 > $HP_BIN/db.json',
      'cd $HP_BIN; echo 2 > db.json.new; mv db.json.new db.json'
    ]
    if (sandbox === 'on')
      changes.push(
        'echo > /hp-contract/state/a',
        'exec 9<a; echo > /dev/fd/9',
        'exec 9<folder; echo > /proc/self/fd/9/c'
      )
    // The program hides every error.
    for (const change of changes)
      expect(await read(`(${change}) >/dev/null 2>&1; echo saved`), change).toContain(REFUSED)
    expect(await read('echo > c')).toMatch(/"state\/c".*"disposable"/)
    expect([await read(scratch), fileOf('a'), await read('cat $HP_BIN/db.json')]).toEqual(['later', 'later', '1'])
    expect(await read('kill $$')).toBe('the program was killed by SIGTERM')
  })

  it("does not take a user's file for a log, or miss a write through a mapping", NEEDS_PYTHON, async () => {
    const { read } = await open()
    const logging = 'echo >> "old".log; echo >> "new".log; echo done'
    expect(await read(logging)).toMatch(/nothing was saved.*old.log.*new.log.*"disposable"/)
    expect(await (await open({ disposable: ['*.log'] })).read(logging)).toBe('done')
    const mapped = `python3 -Sc 'import mmap; f = open("a", "r+b"); m = mmap.mmap(f.fileno(), 0); m[0] += 1'`
    for (const change of ['echo > trip.log', 'rm *.log', mapped]) expect(await read(change), change).toContain(REFUSED)
  })

  it.each(['cache', '.cache', '__pycache__'])('does not seem to save a note in a folder named %s', async (folder) => {
    const { send, read } = await open()
    await send([`mkdir -p notes/${folder}`])
    expect(await read('cd notes/*c[ah]* 2>/dev/null || cd notes/.c*; echo a > redis.txt && echo saved')).toContain(
      REFUSED
    )
  })

  it('needs "disposable" for a folder named cache', async () => {
    const script = 'set -e; c=cache; mkdir $c; echo > $c/index; echo found'
    expect(await (await open()).read(script)).toMatch(/nothing was saved.*"state\/cache\/"/)
    expect(await (await open({ disposable: ['cache/'] })).read(script)).toBe('found')
  })

  it('shows only standard error with "stdout": false', async () => {
    const { send } = await open({ stderr: true, stdout: false })
    const { answers } = await send(['echo secret; echo denied >&2; exit 1', 'echo secret; exit 2'])
    expect(answers).toEqual(['the program exited with 1: denied', 'the program exited with 2'])
  })

  it('keeps a file of its own under the name of the record, without "times"', async () => {
    const json = { adapter: 'stdio', binary: 'sh', adapteroptions: { times: false } }
    const { send } = await openAdapted(json, { ...FILES, 'state/.hp-times': 'mine' })
    expect((await send(['cat .hp-times'])).answers).toEqual(['mine'])
  })

  it('gives no answer to a read that ignores a failed write', async () => {
    const { send, read } = await open({}, { data: ['bin/db.json'] })
    await send([':'])
    for (const script of ['echo list 2>/dev/null >> audit.log; cat a', 'echo > /hp-contract/state/c; cat a'])
      expect(await read(script), script).toContain(REFUSED)
  })

  it('answers git status without the record of times', installed('git'), async () => {
    const { send, read } = await open()
    await send(['git init -q; git add -A; git -c user.name=a -c user.email=a@b commit -qm first', 'echo >> a'])
    expect(await read('git --no-optional-locks status --short')).toBe(' M a')
    expect(await read('git add a')).toContain(REFUSED)
  })

  it('tells the operator why it has failed, on whichever stream, and the user if the project allows that', async () => {
    const scripts = [
      'echo no such key; exit 1',
      'echo > a; echo locked; exit 2',
      'seq 9000 >&2; echo full >&2; echo disk; exit 3'
    ]
    const [quiet, talking] = [await open(), await open({ stderr: true })]
    expect((await quiet.send(scripts)).answers).toEqual([1, 2, 3].map((code) => `the program exited with ${code}`))
    const log = readFileSync(join(contractPaths(quiet.dir).log, LOG_FILES.stderr), 'utf8')
    for (const words of ['no such key', 'locked', 'full', 'disk']) expect(log).toContain(words)
    await quiet.read('echo no such page; exit 1')
    expect(readFileSync(join(quiet.dir, 'log/reads', LOG_FILES.stderr), 'utf8')).toContain('no such page')
    const binary = 'echo > a; head -c 9000 /dev/zero; head -c 9000 /dev/zero >&2; exit 4'
    expect((await talking.send([...scripts, binary])).answers).toEqual([
      'the program exited with 1: no such key',
      'the program exited with 2: locked',
      expect.stringMatching(/^the program exited with 3: disk\n1\n2\n.*9000\nfull$/s),
      expect.stringContaining('exited with 4')
    ])
    expect(await talking.read(scripts[0]!)).toBe('the program exited with 1: no such key')
  })

  it('names a leading empty line as the reason why it had no arguments', async () => {
    const { send } = await open({ input: 'arguments' }, { binargs: ['-c', 'test $# = 2', 'sh'] })
    expect((await send(['\nadd 7'])).answers[0]).toContain('begins with an empty line')
  })

  it('is not affected by the folders that an earlier read has made read-only', async () => {
    const { read } = await open()
    for (const earlier of ['chmod a-w . folder', 'mkdir -p new/inner; chmod a-w new']) {
      await read(earlier)
      for (const file of ['c', 'folder/c']) expect(await read(`touch ${file}; echo saved`), earlier).toContain(REFUSED)
    }
  })

  it('runs without a sandbox after the system has cleaned /tmp', async () => {
    const { send } = await open({}, {}, { sandbox: 'off' })
    rmdirSync(resolve(String((await send(['echo $TMPDIR'])).answers), '../..'))
    expect((await send(['touch $TMPDIR/a && echo done'])).answers).toEqual(['done'])
  })

  it('is started as a shell would start it, with the same limits', async () => {
    const { send, read } = await open()
    const script = 'echo $0; ulimit -d; ls /proc/self/fd'
    const { answers } = await send([script])
    expect(answers).toEqual([expect.stringMatching(/^sh\n\w+\n0\n1\n2\n3$/)])
    expect([await read(script)]).toEqual(answers)
    const missing = await open({}, { binary: '/usr/bin/no-such-program' })
    expect((await missing.send([''])).answers[0]).toContain('was not found')
  })

  it('has the same working directory in a read', async () => {
    const { send, read } = await open()
    expect([...(await send(['pwd -P'])).answers, await read('pwd -P')]).toEqual(Array(2).fill('/hp-contract/state'))
  })

  it('reads a state that has outgrown the memory', installed('sqlite3'), async () => {
    const { send, read, node } = await open()
    const ask = (script: string) => expect.poll(() => read(script), { timeout: 60_000 })
    const count = 'sqlite3 db "select count(*) from t"'
    await ask('cat a').toBe('first')
    await send(['sqlite3 db "create table t(a); insert into t values (zeroblob(34e6))"'])
    await ask(`${count}; pwd`).toBe('1\n/hp-contract/state')
    expect(readdirSync(join(node.state.metaDir, 'replicas/reader-1/room'))).toContain('db')
    await ask('sqlite3 db "insert into t values (1)" 2>/dev/null; echo saved').toMatch(/send a request.*"table:t"/)
    await send(['sqlite3 db "pragma journal_mode = wal; insert into t values (1), (2)"'])
    await ask(count).toBe('3')
  })

  it('gets agreed bytes in libgcrypt', installed('gpg'), async () => {
    const script = 'gpg --homedir $TMPDIR --armor --gen-random 2 24'
    const [one, other] = [await (await open()).send([script, script]), await (await open()).send([script, script])]
    expect(one.answers).toEqual(other.answers)
    expect(new Set(one.answers).size).toBe(2)
  })

  it('has an adapter that starts on Linux without /proc', () => {
    const { stderr } = spawnSync('bwrap', ['--dev-bind', '/', '/', '--tmpfs', '/proc', process.execPath, ADAPTER])
    expect(String(stderr)).toContain('Error: usage: hp-adapter.mjs')
  })
})

it('takes the option "scratch" of release 0.12, which asks for nothing', async () => {
  const { contract } = await prepareAdapted(
    { adapter: 'stdio', binary: 'sh', adapteroptions: { scratch: true } },
    FILES
  )
  expect(contract.binargs).toEqual(['bin/hp-adapter.mjs', 'stdio', 'timeout=60', '--', 'sh'])
})

it('refuses a list of subcommands that would restrict nothing', async () => {
  const json = { adapter: 'stdio', binary: 'sh', adapteroptions: { subcommands: ['list'] } }
  await expect(prepareAdapted(json, FILES)).rejects.toThrow('restricts nothing')
})
