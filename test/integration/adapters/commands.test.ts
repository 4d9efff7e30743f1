/** Command-line programs under the stdio adapter, with the node's own runner, sandbox and tracer. */
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import { type AdapterOptions, checkOption } from '../../../src/adapters/options.js'
import { LOG_FILES } from '../../../src/base/logs/index.js'
import { contractPaths } from '../../../src/config/index.js'
import { openAdapted, prepareAdapted } from '../../helpers/adapted.js'
import { installed } from '../../helpers/devnet-talk.js'
import { NEEDS_PYTHON, skipFor } from '../../helpers/needs.js'
import { findTracingLack } from '../../helpers/tracing-lack.js'

const ADAPTER = resolve('dist/program/hp-adapter.mjs')
const REFUSED = 'nothing was saved: send a request'
const FILES = { 'bin/db.json': '1', 'state/a': 'first', 'state/folder/b': 'second', 'state/old.log': 'x' }

/** By default the program is a shell, so each message is a script. */
const open = (adapteroptions: Partial<AdapterOptions> = {}, json = {}, keys = {}) =>
  openAdapted({ adapter: 'stdio', binary: 'sh', adapteroptions, ...json }, FILES, keys)

describe('a command', skipFor(findTracingLack()), () => {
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
    expect(await read('c=.cache; mkdir $c; echo > $c/index; echo done')).toBe('done')
    const mapped = `python3 -Sc 'import mmap; f = open("a", "r+b"); m = mmap.mmap(f.fileno(), 0); m[0] += 1'`
    for (const change of ['echo > trip.log', 'rm *.log', mapped]) expect(await read(change), change).toContain(REFUSED)
  })

  it('does not seem to save a note in a folder named cache', async () => {
    const { send, read } = await open()
    await send(['mkdir -p notes/cache'])
    expect(await read('name=cache/redis; echo a > notes/$name.txt && echo saved')).toContain(REFUSED)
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

  it('may print and store its working directory again in a read', async () => {
    const { send, read } = await open()
    expect((await send(['pwd | tee place'])).answers).toEqual([await read('pwd | tee place')])
    expect(await read('pwd >> place')).toContain(REFUSED)
  })

  it('needs no copy of a large state until a read writes', installed('sqlite3'), async () => {
    const { send, read, node } = await open()
    const listRoom = () => readdirSync(join(node.state.metaDir, 'replicas/reader-1/room'))
    await send(['sqlite3 db "create table t(a); insert into t values (zeroblob(34e6))"'])
    const count = 'sqlite3 db "select count(*) from t"'
    expect(await read(`mkdir -p folder; echo > $TMPDIR/a; echo > /dev/null; ${count}; pwd`)).toBe(
      '1\n/hp-contract/state'
    )
    expect([await read('exit 3'), listRoom()]).toEqual(['the program exited with 3', []])
    const ask = (script: string) => expect.poll(() => read(script), { timeout: 60_000 })
    await ask('sqlite3 db "insert into t values (1)" 2>/dev/null; echo saved').toMatch(/send a request.*"table:t"/)
    expect(listRoom()).toHaveLength(1)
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

it('takes "scratch": true, and tells a project with "scratch": false what its removal does', () => {
  expect([checkOption('scratch', true), checkOption('scratch', false)]).toEqual([
    null,
    expect.stringContaining('deleted')
  ])
})

it('refuses a list of subcommands that would restrict nothing', async () => {
  const json = { adapter: 'stdio', binary: 'sh', adapteroptions: { subcommands: ['list'] } }
  await expect(prepareAdapted(json, FILES)).rejects.toThrow('restricts nothing')
})
