import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it, onTestFinished } from 'vitest'
import { CGROUP_V1 } from '../../scripts/release/needs.ts'
import { inRunningOrder, Runner, type RunnerOptions, type Step } from '../../scripts/release/runner.ts'
import { SEARCHES } from '../../scripts/release/searches.ts'
import { KNOWN_SEEDS } from '../../scripts/release/seeds.ts'
import { RELEASE_STEPS, STEPS } from '../../scripts/release/steps.ts'
import { needs } from '../helpers/needs.ts'
import { PORT_SHARES } from '../helpers/port-shares.ts'
import { writeTree } from '../helpers/trees.ts'
import { TEST_FILES } from '../helpers/used-files.ts'
import { waitUntil } from '../helpers/wait.ts'

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
const under =
  (...starts: string[]) =>
  (file: string) =>
    starts.some((start) => file.startsWith(start))
const step = (name: string, command: string, more: Partial<Step> = {}): Step => ({
  name,
  command,
  minutes: 1,
  dependsOn: under('src/'),
  ...more
})

function hasGit(): boolean {
  try {
    return execFileSync('git', ['--version']).length > 0
  } catch {
    return false
  }
}

/** Each `open` stands for a new start of the command. */
function makeCheckout() {
  const base = mkdtempSync(join(tmpdir(), 'hp-release-test-'))
  onTestFinished(() => rmSync(base, { recursive: true, force: true }))
  const root = writeTree(join(base, 'checkout'), { 'src/a.ts': 'a', 'test/a.ts': 'a' })
  execFileSync('git', ['init', '--quiet'], { cwd: root })
  const open = (options: Partial<RunnerOptions> = {}) =>
    new Runner({
      root,
      cache: join(base, 'cache'),
      concurrency: 2,
      say() {},
      signal: new AbortController().signal,
      ...options
    })
  const commit = () => {
    const script = 'git add . && git -c user.name=a -c user.email=a@example.org commit -qm a && git rev-parse HEAD'
    return execFileSync('sh', ['-c', script], { cwd: root, encoding: 'utf8' }).slice(0, 8)
  }
  return { root, open, commit, statusOf: (each: Step) => open().resultOf(each)?.status }
}

describe('the runner', needs('git', hasGit()), () => {
  it('passes only a step that has run whole, and goes on after the others', async () => {
    const { open, statusOf } = makeCheckout()
    const steps = [
      step('fails', 'false | cat\ntrue'),
      step('killed', 'kill -9 $$'),
      step('hangs', 'sleep 600', { minutes: 0.0001 }),
      step('lacks', 'true', { needs: [{ what: 'a tool', probe: 'false' }] }),
      step('skips', 'echo NOT checked', { mustNotPrint: /NOT checked/ }),
      step('ends-early', 'echo seed 2', { mustPrint: /seed 3/ }),
      step('good', 'echo seed 3; echo note >&2', { mustPrint: /seed 3/ })
    ]
    await open().run(steps)
    expect(steps.map(statusOf)).toEqual(['failed', 'failed', 'failed', 'cannot run', 'cannot run', 'failed', 'passed'])
    expect(readFileSync(join(open().dir, 'good.log'), 'utf8')).toBe('seed 3\nnote\n')
  })

  it('keeps a result for the sources and the command that it ran with, whatever else changes', async () => {
    const { root, open, statusOf } = makeCheckout()
    const [plain, tested] = [step('plain', 'true'), step('tested', 'true', { dependsOn: under('src/', 'test/') })]
    await open().run([plain, tested])
    const after = (files: Record<string, string>) => writeTree(root, files) && [plain, tested].map(statusOf)
    expect(after({ 'docs/new.png': 'b' })).toEqual(['passed', 'passed'])
    expect(statusOf({ ...plain, command: 'true --longer' })).toBeUndefined()
    expect(after({ 'test/a.ts': 'b' })).toEqual(['passed', undefined])
    expect(after({ 'src/a.ts': 'b' })).toEqual([undefined, undefined])
    expect(after({ 'src/a.ts': 'a', 'test/a.ts': 'a' })).toEqual(['passed', 'passed'])
    expect(after({ 'src/new.ts': '' })).toEqual([undefined, undefined])
  })

  it('names the commit on which each step has passed', async () => {
    const { root, open, commit } = makeCheckout()
    const [kept, repeated] = [step('kept', 'true', { dependsOn: under('src/a.ts') }), step('repeated', 'true')]
    const first = commit()
    await open().run([kept, repeated])
    writeTree(root, { 'src/fix.ts': '' })
    await open().run([repeated])
    expect(open().resultOf(repeated)?.commit).toBe(`${first}+`)
    const second = commit()
    await open().run([repeated])
    expect([kept, repeated].map((each) => open().resultOf(each)?.commit)).toEqual([first, second])
  })

  it('replays a given seed after a fix, and counts the result for no other', async () => {
    const { root, open } = makeCheckout()
    const seeded = step('seeded', 'echo "$SEED" >> seeds')
    const seed = 7
    await open({ seed }).run([seeded])
    writeTree(root, { 'src/a.ts': 'fixed' })
    await open({ seed }).run([seeded])
    expect(readFileSync(join(root, 'seeds'), 'utf8')).toBe(`${seed}\n${seed}\n`)
    expect(open({ seed }).resultOf(seeded)?.status).toBe('passed')
    expect(open({ seed: 8 }).resultOf(seeded)).toBeNull()
  })

  it('explores with a failed seed again after the fix, and draws new ones once it has passed', async () => {
    const { root, open } = makeCheckout()
    const seeded = step('seeded', 'echo "$SEED" >> seeds; grep -q fixed src/a.ts')
    await open().run([seeded])
    writeTree(root, { 'src/a.ts': 'fixed' })
    await open().run([seeded, seeded, seeded])
    const [failed, repeated, ...later] = readFileSync(join(root, 'seeds'), 'utf8').trim().split('\n').map(Number)
    expect(repeated).toBe(failed)
    expect(later).not.toEqual([failed, failed])
    expect(open().resultOf(seeded)?.seed).toBe(later[1])
  })

  it('repeats only the files that have not passed on these sources, and says so', async () => {
    const { root, open } = makeCheckout()
    const files = { one: under('test/one'), two: under('test/two') }
    const command = `echo $FILES >> runs
      for file in $FILES; do if grep -q good "test/$file"; then echo "$file" >> "$PASSED"; fi; done`
    const tests = step('tests', command, { files, dependsOn: under('src/', 'test/a.ts') })
    const runAfter = async (edits: Record<string, string>) => {
      writeTree(root, edits)
      await open().run([tests])
      const { status, why } = open().resultOf(tests) ?? {}
      return [readFileSync(join(root, 'runs'), 'utf8').trim().split('\n').at(-1), status, why]
    }
    const failed = ['failed', '1 of 2 files have not passed']
    expect(await runAfter({ 'test/one': 'good', 'test/two': 'bad' })).toEqual(['one two', ...failed])
    expect(await runAfter({})).toEqual(['two', ...failed])
    expect(await runAfter({ 'test/a.ts': 'a helper' })).toEqual(['one two', ...failed])
    expect(await runAfter({ 'src/a.ts': 'a fix' })).toEqual(['one two', ...failed])
    open().forgetFiles(tests)
    expect(await runAfter({})).toEqual(['one two', ...failed])
    expect(await runAfter({ 'test/two': 'good' })).toEqual(['two', 'passed', '1 of 2 files passed earlier, on +'])
    open().forgetFiles(tests)
    expect(await runAfter({})).toEqual(['one two', 'passed', ''])
    expect(await runAfter({ 'test/one': 'bad' })).toEqual(['one', ...failed])
    tests.command += ' # with other settings'
    expect(await runAfter({})).toEqual(['one two', ...failed])
  })

  it('counts no file of a run that failed for another reason', async () => {
    const { root, open, statusOf } = makeCheckout()
    const files = { one: under('test/'), two: under('test/') }
    const tests = step('tests', 'echo $FILES >> runs; printf "%s\\n" $FILES > "$PASSED"; false', { files })
    await open().run([tests, tests])
    expect(statusOf(tests)).toBe('failed')
    expect(readFileSync(join(root, 'runs'), 'utf8')).toBe('one two\none two\n')
  })

  it('counts no step during or before which the sources were edited', async () => {
    const { root, open, statusOf } = makeCheckout()
    const steps = [step('edits', 'echo b > src/a.ts'), step('on-a-stale-build', 'true')]
    await open().run(steps)
    expect(steps.map(statusOf)).toEqual([undefined, undefined])
    writeTree(root, { 'src/a.ts': 'a' })
    expect(steps.map(statusOf)).toEqual(['interrupted', 'interrupted'])
  })

  it('counts no interrupted step, even if it exits with 0 and has passed before', async () => {
    const { root, open, statusOf } = makeCheckout()
    const waits = step(
      'waits',
      "[ -e hold ] || exit 0; trap 'exit 0' TERM; : > begun; while :; do sleep 0.05 || :; done"
    )
    const next = step('next', 'true')
    await open().run([waits])
    expect(statusOf(waits)).toBe('passed')
    writeTree(root, { hold: '' })
    const interruption = new AbortController()
    const running = open({ signal: interruption.signal }).run([waits, next])
    await waitUntil('the step', () => existsSync(join(root, 'begun')))
    // This is what a killed run would leave.
    expect(statusOf(waits)).toBeUndefined()
    interruption.abort()
    await running
    expect([waits, next].map(statusOf)).toEqual(['interrupted', undefined])
  })

  it('runs only so many concurrent steps at a time, and any other alone', async () => {
    const { root, open } = makeCheckout()
    const until = (name: string) => `until grep -q ${name} order; do sleep 0.02; done`
    const isConcurrent = true
    await open().run([
      step('a', `echo a-begins >> order; ${until('c-ends')}; echo a-ends >> order`, { isConcurrent }),
      step('b', `${until('a-begins')}; echo b-ends >> order`, { isConcurrent }),
      step('c', 'echo c-ends >> order', { isConcurrent }),
      step('alone', 'echo alone-ends >> order'),
      step('d', 'echo d-ends >> order', { isConcurrent })
    ])
    expect(readFileSync(join(root, 'order'), 'utf8')).toBe('a-begins\nb-ends\nc-ends\na-ends\nalone-ends\nd-ends\n')
  })

  it('counts each worker of a step', async () => {
    const said: string[] = []
    const steps = [2, 1, 2].map((workers, at) => step(`s${at}`, 'true', { isConcurrent: true, workers }))
    await makeCheckout()
      .open({ say: (line) => said.push(line.replace(/,.*/, '')) })
      .run(steps)
    expect(said).toEqual(steps.flatMap(({ name }) => [`${name}: begins`, `${name}: passed`]))
  })

  it('gives a free worker to a later step, but not to one behind a step that runs alone', async () => {
    const begun: string[] = []
    const isConcurrent = true
    await makeCheckout()
      .open({ concurrency: 3, say: (line) => begun.push(...(line.match(/^\w+(?=: begins)/) ?? [])) })
      .run([
        step('first', 'true', { isConcurrent }),
        step('wide', 'true', { isConcurrent, workers: 3 }),
        step('narrow', 'true', { isConcurrent }),
        step('alone', 'true'),
        step('last', 'true', { isConcurrent })
      ])
    expect(begun).toEqual(['first', 'narrow', 'wide', 'alone', 'last'])
  })
})

const longFilesOf = ({ command, files = {} }: Step): string[] => [
  ...Object.keys(files),
  ...(command.match(/\btest\/long\/\S+/g) ?? [])
]

describe('the reports', { timeout: 180_000 }, () => {
  function runTests(files: Record<string, string>, ...filters: string[]) {
    const root = mkdtempSync(join(tmpdir(), 'hp-release-test-'))
    onTestFinished(() => rmSync(root, { recursive: true, force: true }))
    const pathOf = (path: string) => fileURLToPath(new URL(`../../${path}`, import.meta.url))
    writeTree(root, {
      'vitest.config.mjs': `import { PassReporter } from ${JSON.stringify(pathOf('test/helpers/pass-report.ts'))}
        import { CrashReporter } from ${JSON.stringify(pathOf('test/helpers/crash-report.ts'))}
        import { SkipReporter } from ${JSON.stringify(pathOf('test/helpers/skip-report.ts'))}
        const skips = new SkipReporter({ filesLeftOut: 0, failsOnSkip: true, path: 'skipped.json' })
        export default { test: { globals: true, reporters: [new PassReporter('passed'), new CrashReporter(), skips] } }`,
      'good.test.js': "it('a', () => {})",
      ...files
    })
    const args = [pathOf('node_modules/vitest/vitest.mjs'), 'run', ...filters]
    return { root, ...spawnSync(process.execPath, args, { cwd: root, encoding: 'utf8' }) }
  }

  it('pass no file with a failure, a skip or a stray error', () => {
    const { root, stderr } = runTests({
      'fails.test.js': "it('a', () => {}); it('b', () => expect(1).toBe(2))",
      'hook.test.js': "it('a', () => {}); afterAll(() => { throw new Error('hook') })",
      'skips.test.js': "it('a', () => {}); it.skip('b', () => {})",
      'stray.test.js': "it('a', () => { Promise.reject(new Error('stray')); return new Promise(setImmediate) })"
    })
    expect(readFileSync(join(root, 'passed'), 'utf8')).toBe('good.test.js\n')
    expect(stderr).not.toContain('crashed')
  })

  const LACK = 'a file system without holes'
  const SKIPS_ITSELF = `it('a', ({ skip }) => skip('${LACK}'))`

  it('pass no long file that has skipped all its tests, however good the reason', () => {
    const { root, status, stderr } = runTests({
      'test/long/early.test.js': `describe('a', { skip: true, meta: { lack: '${LACK}' } }, () => it('b', () => {}))`,
      'test/long/late.test.js': SKIPS_ITSELF,
      'test/long/partly.test.js': `${SKIPS_ITSELF}; it('b', () => {})`
    })
    const passed = readFileSync(join(root, 'passed'), 'utf8').trim().split('\n')
    expect(passed.sort()).toEqual(['good.test.js', 'test/long/partly.test.js'])
    expect(stderr).toMatch(/cannot run here.*\n +2 {2}a file system without holes \(long\/early\S+, long\/late\S+\)/)
    expect(status).toBe(1)
  })

  it('fail a run of another tier only if it has skipped all its tests', () => {
    const files = { 'idle.test.js': SKIPS_ITSELF }
    expect(runTests(files).status).toBe(0)
    expect(runTests(files, 'idle')).toMatchObject({ status: 1, stderr: expect.stringContaining(LACK) })
  })

  it('name the file of a crashed worker', () => {
    const crash = "process.kill(process.pid, 'SIGKILL')"
    const { status, stderr } = runTests({ 'loads.test.js': crash, 'runs.test.js': `it('a', () => ${crash})` })
    expect(stderr.match(/(?<=crashed while it ran )\S+/g)?.sort()).toEqual(['loads.test.js', 'runs.test.js'])
    expect(status).toBe(1)
  })
})

describe('the list', () => {
  it('names files that exist, and flags that their scripts take', () => {
    for (const { command, files = {} } of STEPS) {
      for (const path of Object.keys(files)) read(path)
      for (const path of command.match(/\b(?:test|scripts)\/\S+\.ts\b/g) ?? []) read(path)
      for (const [, script = '', words = ''] of command.matchAll(/node (\S+\.ts)(.*)/g)) {
        const source = read(script)
        const flags = source.includes('allowNegative: true') ? words.replaceAll('--no-', '--') : words
        for (const flag of flags.match(/(?<=--)[\w-]+/g) ?? [])
          expect(source, `${script} --${flag}`).toMatch(new RegExp(`\\b${flag}'?: \\{ type:`))
      }
    }
  })

  it('runs each file of the long tier once', () => {
    const run = RELEASE_STEPS.flatMap(longFilesOf)
    expect(run.sort()).toEqual(TEST_FILES.filter((file) => file.startsWith('test/long/')))
    expect(run.length).toBeGreaterThan(100)
  })

  it('starts the longest of the concurrent steps first, and ends with CI', () => {
    const order = inRunningOrder(STEPS)
    const minutes = order.slice(0, -2).map((each) => each.minutes)
    expect(minutes).toEqual(minutes.toSorted((a, b) => b - a))
    expect(order.slice(-2).map(({ name }) => name)).toEqual(['long-alone', 'ci'])
  })

  it('holds no search, and runs one only with --explore', () => {
    const list = (...args: string[]) =>
      spawnSync(process.execPath, ['scripts/release/main.ts', '--commands', ...args], {
        encoding: 'utf8'
      })
    const { stdout } = list()
    expect(stdout).toContain('core-known')
    expect(stdout).not.toContain('--seed "$SEED"')
    expect(list('core').stderr).toContain('core is a search: add --explore')
    expect(list('core', '--explore').stdout).toContain('--seed "$SEED"')
  })

  it('replays each known seed alone', () => {
    for (const [name, { seeds }] of Object.entries(KNOWN_SEEDS)) {
      const { command = '' } = RELEASE_STEPS.find((each) => each.name === `${name}-known`) ?? {}
      const lines = execFileSync('bash', ['-c', `node() { echo "$@"; }; ${command}`], { encoding: 'utf8' })
      expect(lines.match(/(?<=--seed )\d+/g)?.map(Number)).toEqual(seeds)
      expect(lines).not.toMatch(/--(count|seeds) (?!1\b)/)
    }
  })

  it('has a nightly job for each search, and each step with long files that a runner with cgroup v2 can run', () => {
    const [, jobs = ''] = /step:\s*\[(.*?)\]/s.exec(read('.github/workflows/nightly.yml')) ?? []
    const steps = STEPS.filter((each) => SEARCHES.includes(each) || longFilesOf(each).length > 0)
    const possible = steps.filter((each) => !each.needs?.includes(CGROUP_V1))
    expect(jobs.match(/[\w-]+/g)).toEqual(possible.map(({ name }) => name))
  })

  it('gives each worker of the concurrent steps its own ports', () => {
    // The containers listen only in namespaces of their own, and the virtual machine has no network.
    const listening = STEPS.filter(({ name }) => !['long-containers', 'long-kernel'].includes(name))
    const shares = listening
      .filter(({ isConcurrent, env }) => isConcurrent && env !== undefined)
      .flatMap(({ env = {} }) => {
        const { VITEST_MAX_WORKERS: count, HP_FIRST_PORT_SHARE: first } = env
        return Array.from({ length: Number(count) }, (_, worker) => (Number(first) + worker + 1) % PORT_SHARES)
      })
    expect(shares).toEqual([...new Set(shares)])
  })

  it('is the one of docs/development/releasing.md', () => {
    const rows = read('docs/development/releasing.md').matchAll(/^\| (`.+`) \| (\d+)/gm)
    const listed = [...rows].flatMap(([, names = '', minutes]) =>
      names.split(', ').map((name) => `${name.replaceAll('`', '')} ${minutes}`)
    )
    expect(listed).toEqual(
      [...RELEASE_STEPS, ...SEARCHES]
        .filter(({ name }) => !name.endsWith('-known'))
        .map(({ name, minutes }) => `${name} ${minutes}`)
    )
  })
})
