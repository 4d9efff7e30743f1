import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempDisposableSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type Cost, Costs } from '../../scripts/release/costs.ts'
import { startCpuMeter } from '../../scripts/release/cpu-meter.ts'
import { type QueueOptions, runQueue } from '../../scripts/release/queue.ts'
import { Runner, type RunnerOptions } from '../../scripts/release/runner.ts'
import { SEARCHES } from '../../scripts/release/searches.ts'
import { findSteps, type Step } from '../../scripts/release/step.ts'
import { RELEASE_STEPS, STEPS } from '../../scripts/release/steps.ts'
import { NEEDS_LINUX, needs } from '../helpers/needs.ts'
import { writeTree } from '../helpers/trees.ts'
import { importedByLongTier, TEST_FILES } from '../helpers/used-files.ts'
import { waitUntil } from '../helpers/wait.ts'

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
const under =
  (...starts: string[]) =>
  (file: string) =>
    starts.some((start) => file.startsWith(start))
const step = (name: string, command: string, more: Partial<Step> = {}): Step => ({
  name,
  command,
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
  function open(options: Partial<RunnerOptions> = {}) {
    const { signal = new AbortController().signal } = options
    const runner = new Runner({ root, cache: join(base, 'cache'), hangMs: 60_000, signal, ...options })
    const run = async (step: Step, lane: number) => void (await runner.run(step, lane))
    return {
      resultOf: (step: Step) => runner.resultOf(step),
      logOf: (step: Step) => readFileSync(runner.pathOf(step, 'log'), 'utf8'),
      run: (steps: Step[]) => runQueue(steps, { cores: 1, costOf: () => ({ cpu: 1, duration: 1 }), run, signal })
    }
  }
  const commit = () => {
    const script = 'git add . && git -c user.name=a -c user.email=a@example.org commit -qm a && git rev-parse HEAD'
    return execFileSync('sh', ['-c', script], { cwd: root, encoding: 'utf8' }).slice(0, 8)
  }
  return { root, open, commit, statusOf: (each: Step) => open().resultOf(each)?.status }
}

describe('the runner', needs('git', hasGit()), () => {
  it('passes only a step that has run whole, and goes on after the others', async () => {
    const { open, statusOf } = makeCheckout()
    const good = step('long/good', 'echo "share $HP_FIRST_PORT_SHARE"; echo note >&2')
    const steps = [
      step('fails', 'false | cat\ntrue'),
      step('killed', 'kill -9 $$'),
      step('lacks', 'true', { needs: [{ what: 'a tool', probe: 'false' }] }),
      good
    ]
    await open().run(steps)
    expect(steps.map(statusOf)).toEqual(['failed', 'failed', 'cannot run', 'passed'])
    expect(open().logOf(good)).toBe('share 0\nnote\n')
  })

  it('fails a step that hangs', async () => {
    const { open } = makeCheckout()
    const hangs = step('hangs', 'sleep 600')
    await open({ hangMs: 5 }).run([hangs])
    expect(open().resultOf(hangs)).toMatchObject({ status: 'failed', why: 'it hangs' })
  })

  it("counts the CPU time of a step's descendants", async () => {
    const { open } = makeCheckout()
    const busy = step('busy', `sh -c '"${process.execPath}" -e "while (process.cpuUsage().user < 300000);"; true'`)
    await open().run([busy])
    expect(open().resultOf(busy)?.cpu).toBeGreaterThan(0.25)
  })

  it('counts the CPU time of a process that nobody waits for', NEEDS_LINUX, async () => {
    const { root } = makeCheckout()
    const busy = 'while (process.cpuUsage().user < 300000); console.log(process.pid); setInterval(() => {}, 1000)'
    // `sleep` never waits for the child that it inherits.
    const script = `sh -c '"$0" -e "$1" & exec sleep 600' "$@" & read; kill $!; wait; echo orphaned; read`
    const shell = spawn('bash', ['-c', script, '-', process.execPath, busy], { detached: true })
    onTestFinished(() => void process.kill(-(shell.pid as number), 'SIGKILL'))
    onTestFinished(() => void vi.useRealTimers())
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
    const stop = startCpuMeter(shell.pid as number, join(root, 'no-times'))
    await once(shell.stdout, 'data')
    vi.advanceTimersToNextTimer()
    shell.stdin.write('\n')
    await once(shell.stdout, 'data')
    vi.advanceTimersToNextTimer()
    expect(stop()).toBeGreaterThan(0.25)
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
    expect(statusOf(waits)).toBe('interrupted')
    interruption.abort()
    await running
    expect([waits, next].map(statusOf)).toEqual(['interrupted', undefined])
  })
})

describe('the queue', () => {
  type Plan = [name: string, duration: number, load: number, alone?: Step['alone']]

  /** Plays steps on two cores and a clock of its own, and returns when each has begun, and in which lane. */
  async function play(plans: Plan[], limit?: number): Promise<string[]> {
    onTestFinished(() => void vi.useRealTimers())
    vi.useFakeTimers({ now: 0 })
    const costs = new Map(plans.map(([name, duration, load]) => [name, { duration, cpu: duration * load }]))
    const begun: string[] = []
    const options: QueueOptions = {
      cores: 2,
      signal: new AbortController().signal,
      costOf: ({ name }) => costs.get(name) as Cost,
      secondsLeft: limit === undefined ? undefined : () => limit - Date.now(),
      run(each, lane) {
        begun.push(`${each.name} at ${Date.now()} in ${lane}`)
        return new Promise((resolve) => setTimeout(resolve, options.costOf(each).duration))
      }
    }
    const steps = plans.map(([name, , , alone]) => step(name, '', { alone }))
    await Promise.all([runQueue(steps, options), vi.runAllTimersAsync()])
    return begun
  }

  it('runs the gate first and alone, then the longest steps, and last those that need the machine', async () => {
    const plans: Plan[] = [
      ['flood', 90, 1, 'last'],
      ['short', 10, 1],
      ['long', 50, 1],
      ['middle', 20, 1],
      ['gate', 5, 1, 'first']
    ]
    expect(await play(plans)).toEqual([
      'gate at 0 in 0',
      'long at 5 in 0',
      'middle at 5 in 1',
      'short at 25 in 1',
      'flood at 55 in 0'
    ])
  })

  it('keeps heavy steps apart, lets a light one pass, and runs one that is too heavy for the machine', async () => {
    const plans: Plan[] = [
      ['heavy', 50, 1.5],
      ['huge', 40, 6],
      ['also heavy', 30, 1.5],
      ['light', 20, 0.7]
    ]
    expect(await play(plans)).toEqual([
      'heavy at 0 in 0',
      'light at 0 in 1',
      'huge at 50 in 0',
      'also heavy at 90 in 0'
    ])
  })

  it('runs at most two steps for each core, however idle they are', async () => {
    const begun = await play([...'abcde'].map((name) => [name, 10, 0]))
    expect(begun).toEqual(['a at 0 in 0', 'b at 0 in 1', 'c at 0 in 2', 'd at 0 in 3', 'e at 10 in 0'])
  })

  it('spends a limited time on the shortest steps, and starts none that would not end', async () => {
    const plans: Plan[] = [
      ['long', 25, 2],
      ['short', 10, 2],
      ['middle', 20, 2]
    ]
    expect(await play(plans, 50)).toEqual(['short at 0 in 0', 'middle at 10 in 0'])
  })
})

it('costs come from the committed table, then from the last run, and a starved run does not lower a load', () => {
  using dir = mkdtempDisposableSync(join(tmpdir(), 'hp-release-test-'))
  writeTree(dir.path, { committed: '  30.0  60.0  a\n  10.0  10.0  b\n' })
  const open = () => new Costs(join(dir.path, 'committed'), join(dir.path, 'measured'))
  expect(open().of('a')).toEqual({ cpu: 30, duration: 60 })
  open().record('a', { cpu: 40, duration: 40 })
  open().record('b', { cpu: 20, duration: 90 })
  open().record('new', { cpu: 1, duration: 90 })
  expect(['a', 'b', 'new'].map((name) => open().of(name))).toEqual([
    { cpu: 40, duration: 40 },
    { cpu: 20, duration: 20 },
    { cpu: 1, duration: 90 }
  ])
})

describe('the reports', { timeout: 180_000 }, () => {
  function runTests(files: Record<string, string>, ...filters: string[]) {
    const root = mkdtempSync(join(tmpdir(), 'hp-release-test-'))
    onTestFinished(() => rmSync(root, { recursive: true, force: true }))
    const pathOf = (path: string) => fileURLToPath(new URL(`../../${path}`, import.meta.url))
    writeTree(root, {
      'vitest.config.mjs': `import { CrashReporter } from ${JSON.stringify(pathOf('test/helpers/crash-report.ts'))}
        import { SkipReporter } from ${JSON.stringify(pathOf('test/helpers/skip-report.ts'))}
        const skips = new SkipReporter({ filesLeftOut: 0, failsOnSkip: true, path: 'skipped.json' })
        export default { test: { globals: true, reporters: [new CrashReporter(), skips] } }`,
      'good.test.js': "it('a', () => {})",
      ...files
    })
    const args = [pathOf('node_modules/vitest/vitest.mjs'), 'run', ...filters]
    return spawnSync(process.execPath, args, { cwd: root, encoding: 'utf8' })
  }

  it.each([
    ['a skip', "it('a', () => {}); it.skip('b', () => {})"],
    ['a stray error', "it('a', () => { Promise.reject(new Error('stray')); return new Promise(setImmediate) })"]
  ])('fail a file with %s', (_, text) => {
    const { status, stderr } = runTests({ 'bad.test.js': text })
    expect(status).toBe(1)
    expect(stderr).not.toContain('crashed')
  })

  const LACK = 'a file system without holes'
  const SKIPS_ITSELF = `it('a', ({ skip }) => skip('${LACK}'))`

  it('pass no long file that has skipped all its tests, however good the reason', () => {
    const { status, stderr } = runTests({
      'test/long/early.test.js': `describe('a', { skip: true, meta: { lack: '${LACK}' } }, () => it('b', () => {}))`,
      'test/long/late.test.js': SKIPS_ITSELF,
      'test/long/partly.test.js': `${SKIPS_ITSELF}; it('b', () => {})`
    })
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
    for (const { command } of STEPS) {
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
    const run = RELEASE_STEPS.flatMap(({ command }) => command.match(/\btest\/long\/\S+/g) ?? [])
    expect(run.sort()).toEqual(TEST_FILES.filter((file) => file.startsWith('test/long/')))
    expect(run.length).toBeGreaterThan(100)
  })

  it('leaves to the long tier only files that lose no test there', () => {
    const files = importedByLongTier()
    expect(files).toContain('test/process/releases.test.ts')
    expect(files.filter((file) => /if \(!IS_LONG\)(?! return)|IS_LONG \? \[\]/.test(read(file)))).toEqual([])
  })

  it('finds steps by name, by a part of their names, and by a path that affects them', () => {
    const find = (word: string) => findSteps(word, RELEASE_STEPS).map(({ name }) => name)
    for (const word of ['absence', 'engine/absence', 'test/long/engine/absence.test.ts'])
      expect(find(word)).toEqual(['long/engine/absence'])
    expect(find('web')).toContain('long/guides/web-forms')
    expect(find('web')).not.toContain('long/users/webhooks')
    expect(find('src/adapters')).toContain('long/releases/old-adapters')
    expect(find('src/adapters')).not.toContain('long/engine/absence')
  })

  it('holds no search, and runs one only with --explore', () => {
    const list = (...args: string[]) =>
      spawnSync(process.execPath, ['scripts/release/main.ts', '--commands', ...args], {
        encoding: 'utf8'
      })
    const { stdout } = list()
    expect(stdout).toContain('long/sim/known-seeds')
    expect(stdout).not.toContain('--seed "$SEED"')
    expect(list('core').stderr).toContain('core is a search: add --explore')
    expect(list('core', '--explore').stdout).toContain('--seed "$SEED"')
  })

  it('has a nightly job for each search, and each long file', () => {
    const [, jobs = ''] = /step:\s*\[(.*?)\]/s.exec(read('.github/workflows/nightly.yml')) ?? []
    const run = (jobs.match(/[\w/-]+/g) ?? []).flatMap((job) => findSteps(job, STEPS))
    const wanted = STEPS.filter((each) => SEARCHES.includes(each) || each.name.startsWith('long/'))
    expect(run.map(({ name }) => name).sort()).toEqual(wanted.map(({ name }) => name).sort())
  })

  it('is the one of docs/development/releasing.md', () => {
    const page = read('docs/development/releasing.md')
    expect(STEPS.filter(({ name }) => !name.startsWith('long/') && !page.includes(`\`${name}\``))).toEqual([])
  })
})
