import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Reporter, TestCase, TestModule } from 'vitest/node'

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
    name: names.join(' '),
    reason: reason ?? (test.module.state() === 'failed' ? 'a failure in the same file' : 'the test gives no reason')
  }
}

export const listSkipped = ({ children }: TestModule): SkippedTest[] =>
  [...children.allTests('skipped')].map(describeSkip)

/** What a kernel or a file system may lack, and no installation can add. */
const EXPECTED_REASONS = [
  'a file system without holes',
  'this file system keeps no birth times',
  'this file system has no direct I/O',
  'needs cgroup v1',
  'needs a processor with RDRAND',
  'needs ext4, XFS or Btrfs',
  'needs a short queue of inotify',
  'the queue of inotify is too long to overflow',
  'nothing bounds them on this machine: the doctor says so',
  // Node.js 20 lacks it. `.ci/run` repeats these tests on the newest Node.js, where they must run.
  ...(process.versions.node.startsWith('20.') ? ['needs node:sqlite'] : [])
]

export const findUnexpected = (tests: SkippedTest[]): SkippedTest[] =>
  tests.filter(({ reason }) => !EXPECTED_REASONS.includes(reason))

interface SkipOptions {
  filesLeftOut: number
  /** The machine is meant to have all that the tests need, so a skip would hide a test that runs nowhere. */
  failsOnSkip: boolean
  /** The names of the tests that were to run. Vitest reports all others as skipped. */
  chosen: RegExp | undefined
}

/** Records which tests were skipped, and why. */
export class SkipReporter implements Reporter {
  constructor(private readonly options: SkipOptions) {}

  onTestRunEnd(modules: readonly TestModule[]): void {
    const { filesLeftOut, failsOnSkip, chosen } = this.options
    const tests = modules.flatMap(listSkipped).filter(({ name }) => chosen?.test(name) ?? true)
    mkdirSync(dirname(PATH), { recursive: true })
    writeFileSync(PATH, JSON.stringify({ summary: summarise(tests, filesLeftOut), tests }))
    const unexpected = failsOnSkip ? findUnexpected(tests) : []
    if (unexpected.length === 0) return
    console.error(`FAILED: these tests were meant to run. ${summarise(unexpected, 0)}`)
    process.exitCode = 1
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
