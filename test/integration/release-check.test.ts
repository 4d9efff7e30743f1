import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it, onTestFinished } from 'vitest'
import { Runner, type Step } from '../../scripts/release/runner.js'
import { STEPS } from '../../scripts/release/steps.js'
import { TEST_FILES } from '../../scripts/release/test-files.js'
import { needs } from '../helpers/needs.js'
import { PORT_SHARES } from '../helpers/port-shares.js'
import { writeTree } from '../helpers/trees.js'
import { waitUntil } from '../helpers/wait.js'

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
const step = (name: string, command: string, more: Partial<Step> = {}): Step => ({ name, command, minutes: 1, ...more })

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
  const root = writeTree(join(base, 'checkout'), { 'src/a.ts': 'a', 'src/README.md': 'a', 'test/a.ts': 'a' })
  execFileSync('git', ['init', '--quiet'], { cwd: root })
  const open = (signal = new AbortController().signal) =>
    new Runner({ root, product: ['src'], cache: join(base, 'cache'), say() {}, signal })
  return { root, open, statusOf: (each: Step) => open().resultOf(each)?.status }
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

  it('keeps a result for the sources and the command that it ran with, whatever the pages say', async () => {
    const { root, open, statusOf } = makeCheckout()
    const [plain, tested] = [step('plain', 'true'), step('tested', 'true', { uses: ['test'] })]
    await open().run([plain, tested])
    const after = (files: Record<string, string>) => writeTree(root, files) && [plain, tested].map(statusOf)
    expect(after({ 'src/README.md': 'b', 'docs/new.png': 'b' })).toEqual(['passed', 'passed'])
    expect(statusOf({ ...plain, command: 'true --longer' })).toBeUndefined()
    expect(after({ 'test/a.ts': 'b' })).toEqual(['passed', undefined])
    expect(after({ 'src/a.ts': 'b' })).toEqual([undefined, undefined])
    expect(after({ 'src/a.ts': 'a', 'test/a.ts': 'a' })).toEqual(['passed', 'passed'])
    expect(after({ 'src/new.ts': '' })).toEqual([undefined, undefined])
  })

  it('keeps the result of a self-contained step until its own sources change', async () => {
    const { root, open, statusOf } = makeCheckout()
    const core = step('core', 'true', { isSelfContained: true, uses: ['src/a.ts'] })
    await open().run([core])
    writeTree(root, { 'src/other.ts': '' })
    expect(statusOf(core)).toBe('passed')
    writeTree(root, { 'src/a.ts': 'b' })
    expect(statusOf(core)).toBeUndefined()
  })

  it('repeats a failed seed after the fix, and draws new ones once it has passed', async () => {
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
    const files = { one: ['test/one'], two: ['test/two'] }
    const command = `echo $FILES >> runs
      for file in $FILES; do if grep -q good "test/$file"; then echo "$file" >> "$PASSED"; fi; done`
    const tests = step('tests', command, { files, uses: ['test/a.ts'] })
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
    expect(await runAfter({ 'test/two': 'good' })).toEqual(['two', 'passed', 'after a repeat of 1 of 2 files'])
    expect(await runAfter({})).toEqual(['one two', 'passed', ''])
    expect(await runAfter({ 'test/one': 'bad' })).toEqual(['one', ...failed])
  })

  it('counts no file of a run that failed for another reason', async () => {
    const { root, open, statusOf } = makeCheckout()
    const files = { one: ['test/a.ts'], two: ['test/a.ts'] }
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
    const running = open(interruption.signal).run([waits, next])
    await waitUntil('the step', () => existsSync(join(root, 'begun')))
    // This is what a killed run would leave.
    expect(statusOf(waits)).toBeUndefined()
    interruption.abort()
    await running
    expect([waits, next].map(statusOf)).toEqual(['interrupted', undefined])
  })

  it('runs two steps of one core at a time, and any other alone', async () => {
    const { root, open } = makeCheckout()
    const until = (name: string) => `until grep -q ${name} order; do sleep 0.02; done`
    const isOneCore = true
    await open().run([
      step('a', `echo a-begins >> order; ${until('c-ends')}; echo a-ends >> order`, { isOneCore }),
      step('b', `${until('a-begins')}; echo b-ends >> order`, { isOneCore }),
      step('c', 'echo c-ends >> order', { isOneCore }),
      step('alone', 'echo alone-ends >> order'),
      step('d', 'echo d-ends >> order', { isOneCore })
    ])
    expect(readFileSync(join(root, 'order'), 'utf8')).toBe('a-begins\nb-ends\nc-ends\na-ends\nalone-ends\nd-ends\n')
  })
})

const longFilesOf = ({ command, files = {} }: Step): string[] => [
  ...Object.keys(files),
  ...(command.match(/\btest\/long\/\S+/g) ?? [])
]

describe('the report of passed files', () => {
  it('names no file with a failure, a skip or a stray error', () => {
    const root = mkdtempSync(join(tmpdir(), 'hp-release-test-'))
    onTestFinished(() => rmSync(root, { recursive: true, force: true }))
    const pathOf = (path: string) => fileURLToPath(new URL(`../../${path}`, import.meta.url))
    writeTree(root, {
      'vitest.config.mjs': `import { PassReporter } from ${JSON.stringify(pathOf('test/helpers/pass-report.ts'))}
        export default { test: { globals: true, reporters: [new PassReporter('passed')] } }`,
      'good.test.js': "it('a', () => {})",
      'fails.test.js': "it('a', () => {}); it('b', () => expect(1).toBe(2))",
      'hook.test.js': "it('a', () => {}); afterAll(() => { throw new Error('hook') })",
      'skips.test.js': "it('a', () => {}); it.skip('b', () => {})",
      'stray.test.js': "it('a', () => { Promise.reject(new Error('stray')); return new Promise(setImmediate) })"
    })
    spawnSync(process.execPath, [pathOf('node_modules/vitest/vitest.mjs'), 'run'], { cwd: root })
    expect(readFileSync(join(root, 'passed'), 'utf8')).toBe('good.test.js\n')
  })
})

describe('the list', () => {
  it('names files that exist, and flags that their scripts take', () => {
    for (const { command, files = {} } of STEPS) {
      for (const path of Object.keys(files)) read(path)
      for (const path of command.match(/\b(?:test|scripts)\/\S+\.ts\b/g) ?? []) read(path)
      for (const [, script = '', words = ''] of command.matchAll(/tsx (\S+\.ts)(.*)/g)) {
        const source = read(script)
        const flags = source.includes('allowNegative: true') ? words.replaceAll('--no-', '--') : words
        for (const flag of flags.match(/(?<=--)[\w-]+/g) ?? [])
          expect(source, `${script} --${flag}`).toMatch(new RegExp(`\\b${flag}'?: \\{ type:`))
      }
    }
  })

  it('runs each file of the long tier once', () => {
    const run = STEPS.flatMap(longFilesOf)
    expect(run.sort()).toEqual(TEST_FILES.filter((file) => file.startsWith('test/long/')))
    expect(run.length).toBeGreaterThan(100)
  })

  it('repeats, after the change of a test file, the steps that run it', () => {
    const usersOf = (file: string) =>
      STEPS.filter(
        ({ uses = [], files = {} }) =>
          (uses.includes('test') && !uses.includes(`:!${file}`)) || Object.values(files).flat().includes(file)
      ).map(({ name }) => name)
    expect(usersOf('test/long/engine/absence.test.ts')).toEqual(['long-load', 'ci'])
    expect(usersOf('test/process/rolling-update.test.ts')).toEqual(['long-releases', 'ci'])
    expect(usersOf('test/unit/links.test.ts')).toEqual(['node-26', 'ci'])
    expect(usersOf('test/helpers/cluster.ts')).toEqual(expect.arrayContaining(['long-1', 'long-alone', 'verdicts']))
  })

  it('repeats the simulators of the core after a change of consensus, but not of a command', () => {
    const { uses = [] } = STEPS.find(({ name }) => name === 'core') as Step
    expect(uses).toContain('src/consensus/quorum.ts')
    expect(uses.filter((path) => path.startsWith('src/cli/'))).toEqual([])
  })

  it('has a nightly job for each step with files of the long tier', () => {
    const [, jobs = ''] = /step:\s*\[(.*?)\]/s.exec(read('.github/workflows/nightly.yml')) ?? []
    const steps = STEPS.filter((each) => longFilesOf(each).length > 0)
    expect(jobs.match(/[\w-]+/g)).toEqual(steps.map(({ name }) => name))
  })

  it('gives each worker of the long tier its own ports', () => {
    const shares = STEPS.filter(({ name, isOneCore }) => isOneCore && name.startsWith('long-')).flatMap(
      ({ command }) => {
        const [, count, first] = /WORKERS=(\d+) HP_FIRST_PORT_SHARE=(\d+)/.exec(command) ?? []
        return Array.from({ length: Number(count) }, (_, worker) => (Number(first) + worker + 1) % PORT_SHARES)
      }
    )
    expect(shares).toEqual([...new Set(shares)])
  })

  it('is the one of docs/development/releasing.md', () => {
    const rows = read('docs/development/releasing.md').matchAll(/^\| (`.+`) \| (\d+)/gm)
    const listed = [...rows].flatMap(([, names = '', minutes]) =>
      names.split(', ').map((name) => `${name.replaceAll('`', '')} ${minutes}`)
    )
    expect(listed).toEqual(STEPS.map(({ name, minutes }) => `${name} ${minutes}`))
  })
})
