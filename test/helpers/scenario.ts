import type { RunnerTask, TestContext } from 'vitest'

function findFailure(task: RunnerTask): RunnerTask | undefined {
  if (task.type === 'suite') return task.tasks.map(findFailure).find((each) => each !== undefined)
  return task.result?.state === 'fail' ? task : undefined
}

/**
 * For `beforeEach` in a file whose tests build on each other. On a machine that a failed test has left half changed,
 * each later one would wait for minutes and report a false cause.
 */
export function failAfterFailure({ task }: TestContext): void {
  const failed = findFailure(task.file)
  if (failed) throw new Error(`not run, because it builds on the failed test "${failed.name}"`)
}
