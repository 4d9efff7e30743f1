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

/** One line for each reason. `filesLeftOut` belong to another set than the one that ran. */
export function summarise(tests: SkippedTest[], filesLeftOut: number): string {
  const lines = [...new Set(tests.map(({ reason }) => reason))].sort().map((reason) => {
    const own = tests.filter((test) => test.reason === reason)
    const files = [...new Set(own.map(({ file }) => file.replace(/^test\/|\.test\.ts$/g, '')))].sort()
    const more = files.length > FILES_NAMED ? ` and ${files.length - FILES_NAMED} more` : ''
    return `${String(own.length).padStart(5)}  ${reason} (${files.slice(0, FILES_NAMED).join(', ')}${more})`
  })
  lines.unshift(tests.length === 0 ? 'Skipped on this machine: nothing' : 'Skipped on this machine:')
  if (filesLeftOut > 0) {
    lines.push(
      `Left to \`npm run test:all\`, because they take long: ${filesLeftOut} files of real networks, simulations and slow unit tests`
    )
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

/** Records which tests were skipped, and why. */
export class SkipReporter implements Reporter {
  constructor(private readonly filesLeftOut: number) {}

  onTestRunEnd(modules: readonly TestModule[]): void {
    const tests = modules.flatMap(({ children }) => [...children.allTests('skipped')]).map(describeSkip)
    mkdirSync(dirname(PATH), { recursive: true })
    writeFileSync(PATH, JSON.stringify({ summary: summarise(tests, this.filesLeftOut), tests }))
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
