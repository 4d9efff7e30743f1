import { writeFileSync } from 'node:fs'
import type { Reporter, SerializedError, TestCase, TestModule } from 'vitest/node'
import { findUnexpected, isSkippedWhole, listSkipped } from './skip-report.ts'

/** Writes the names of the files that have passed whole to `path`, so that the release list repeats only the others. */
export class PassReporter implements Reporter {
  private readonly path: string

  constructor(path: string) {
    this.path = path
  }

  /** Vitest tells why a test has failed only at the end, which may be an hour away. */
  onTestCaseResult(test: TestCase): void {
    for (const { message, stack, diff } of test.result().errors ?? [])
      console.error([`FAILED: ${test.module.relativeModuleId} > ${test.fullName}`, stack ?? message, diff].join('\n'))
  }

  /** A stray error is known only at the end of the run, so no file counts before then. */
  onTestRunEnd(modules: readonly TestModule[], strayErrors: readonly SerializedError[]): void {
    const blamed = strayErrors.map((error) => error.VITEST_TEST_PATH)
    if (!blamed.every((path) => modules.some(({ moduleId }) => moduleId === path))) return
    const passed = modules.filter(
      (file) =>
        file.state() === 'passed' &&
        !isSkippedWhole(file) &&
        !blamed.includes(file.moduleId) &&
        findUnexpected(listSkipped(file)).length === 0
    )
    writeFileSync(this.path, passed.map(({ relativeModuleId }) => `${relativeModuleId}\n`).join(''))
  }
}
