import { afterAll, onTestFinished, TestRunner } from 'vitest'

type Cleanup = () => Promise<void>

const pending: Cleanup[] = []

/** Runs after the test, the last one first. What is made outside a test is cleaned up after its suite, or its file. */
export function onCleanup(cleanup: Cleanup): void {
  if (TestRunner.getCurrentTest() !== undefined) {
    onTestFinished(cleanup)
    return
  }
  pending.push(cleanup)
  afterAll(async () => {
    if (pending.includes(cleanup)) await pending.splice(pending.indexOf(cleanup), 1)[0]?.()
  })
}

/** Vitest ignores an `afterAll` that is called in a `beforeAll`, so these cleanups are left when a file ends. */
export async function runLeftCleanups(): Promise<void> {
  while (pending.length > 0) await pending.pop()?.()
}
