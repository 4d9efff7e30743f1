import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Reporter, TestCase, TestModule } from 'vitest/node'
import { IS_DEBIAN_12 } from './debian.ts'
import { tierOf } from './tiers.ts'

/** scripts/side-by-side.mjs prints the summary in it, once lint and types have ended too. */
const PATH = fileURLToPath(new URL('../../node_modules/.cache/hp-p2p/skipped.json', import.meta.url))
const FILES_NAMED = 3

export interface SkippedTest {
  file: string
  /** As `--testNamePattern` sees it. */
  name: string
  reason: string
}

/** One line for each reason. `filesLeftOut` belong to another tier than the one that ran. */
export function summarise(tests: SkippedTest[], filesLeftOut: number): string {
  const lines = [...new Set(tests.map(({ reason }) => reason))].sort().map((reason) => {
    const own = tests.filter((test) => test.reason === reason)
    const files = [...new Set(own.map(({ file }) => file.replace(/^test\/|\.test\.ts$/g, '')))].sort()
    const more = files.length > FILES_NAMED ? ` and ${files.length - FILES_NAMED} more` : ''
    return `${String(own.length).padStart(5)}  ${reason} (${files.slice(0, FILES_NAMED).join(', ')}${more})`
  })
  lines.unshift(tests.length === 0 ? 'Skipped on this machine: nothing' : 'Skipped on this machine:')
  if (filesLeftOut > 0) {
    lines.push(`Left to \`npm run test:all\` and \`npm run test:long\`: ${filesLeftOut} files that take longer`)
  }
  return lines.join('\n')
}

function describeSkip(test: TestCase): SkippedTest {
  const result = test.result()
  const names = [test.name]
  for (let { parent } = test; parent.type === 'suite'; parent = parent.parent) names.unshift(parent.name)
  const reason = (result.state === 'skipped' ? result.note : undefined) ?? test.meta().lack
  return {
    file: test.module.relativeModuleId,
    name: names.join(' > '),
    reason: reason ?? (test.module.state() === 'failed' ? 'a failure in the same file' : 'the test gives no reason')
  }
}

export const listSkipped = ({ children }: TestModule): SkippedTest[] =>
  [...children.allTests('skipped')].map(describeSkip)

/** A file that could not be loaded has no tests, and has failed instead. */
export function isSkippedWhole({ children }: TestModule): boolean {
  const tests = [...children.allTests()]
  return tests.length > 0 && tests.every((test) => test.result().state === 'skipped')
}

/** On x86-64, such a skip means an old kernel or missing headers. */
const X64_REASONS = ['needs x86-64', 'needs Linux 5.13 on x86-64', 'needs the headers of Linux on x86-64']

/** What a machine may lack, and no installation can add. */
const EXPECTED_REASONS = [
  'a file system without holes',
  'this file system keeps no birth times',
  'this file system has no direct I/O',
  'needs a processor with RDRAND',
  'needs ext4, XFS or Btrfs',
  'needs a short queue of inotify',
  'the queue of inotify is too long to overflow',
  'nothing bounds them on this machine: the doctor says so',
  ...(IS_DEBIAN_12 ? [] : ['needs Debian 12'])
]

export function findUnexpected(tests: SkippedTest[], arch: string = process.arch): SkippedTest[] {
  const expected = [...EXPECTED_REASONS, ...(arch === 'x64' ? [] : X64_REASONS)]
  return tests.filter(({ reason }) => !expected.includes(reason))
}

interface SkipOptions {
  filesLeftOut: number
  /** The machine is meant to have all that the tests need, so a skip would hide a test that runs nowhere. */
  failsOnSkip: boolean
  /** The names of the tests that were to run. Vitest reports all others as skipped. */
  chosen: RegExp | undefined
  /** Where the record goes, if not to the usual place. */
  path?: string
}

/** Returns the files that fail a run by having run no test. The release check records each long file, so each counts alone. */
function findIdle(modules: readonly TestModule[], failsOnSkip: boolean): TestModule[] {
  const idle = modules.filter((file) => isSkippedWhole(file) && file.state() !== 'failed')
  if (idle.length === modules.length) return idle
  return idle.filter(({ relativeModuleId }) => failsOnSkip && tierOf(relativeModuleId) === 'long')
}

function fail(why: string, tests: SkippedTest[]): void {
  if (tests.length === 0) return
  console.error(`FAILED: ${why}. ${summarise(tests, 0)}`)
  process.exitCode = 1
}

/** Records which tests were skipped, and why. A run that has skipped all its tests fails, whatever the reason. */
export class SkipReporter implements Reporter {
  private readonly options: SkipOptions

  constructor(options: SkipOptions) {
    this.options = options
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    const { filesLeftOut, failsOnSkip, chosen, path = PATH } = this.options
    const tests = modules.flatMap(listSkipped).filter(({ name }) => chosen?.test(name) ?? true)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, JSON.stringify({ summary: summarise(tests, filesLeftOut), tests }))
    // A repetition completes a run that has passed, so it may find nothing to run.
    const idle = chosen === undefined ? findIdle(modules, failsOnSkip).flatMap(listSkipped) : []
    fail('these files cannot run here', idle)
    const others = tests.filter(({ file }) => !idle.some((test) => test.file === file))
    fail('these tests were meant to run', failsOnSkip ? findUnexpected(others) : [])
  }
}

/** The tests that the last `npm test` skipped. */
export function readSkipped(): SkippedTest[] {
  return (JSON.parse(readFileSync(PATH, 'utf8')) as { tests: SkippedTest[] }).tests
}

/** Matches the names of these tests and no others. */
export function patternOf(tests: SkippedTest[]): RegExp {
  return new RegExp(`^(${tests.map(({ name }) => name.replace(/[^\w ]/g, '\\$&')).join('|')})$`)
}
