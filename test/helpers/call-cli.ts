import { vi } from 'vitest'
import { runProgram } from '../../src/cli/start/run-program.ts'
import { type CliResult, readJson, runCli } from './cli.ts'

/**
 * Runs a command inside the test's process, which saves the start of a program. Calls must not overlap.
 * Tests of the built program, and of signals, pipes or the environment, need `runCli` instead.
 */
export async function callCli(args: string[]): Promise<CliResult> {
  // Even if it fails, `run` ends its process a moment later, which would be in the middle of another file's tests.
  if (args[0] === 'run') return runCli(args)
  const printed = { stdout: '', stderr: '' }
  const spies = (['stdout', 'stderr'] as const).map((name) =>
    vi.spyOn(process[name], 'write').mockImplementation((text) => {
      printed[name] += text
      return true
    })
  )
  try {
    const code = await runProgram(args)
    return { code, ...printed }
  } finally {
    for (const spy of spies) spy.mockRestore()
  }
}

/** Calls a command with --json and parses what it printed. */
export async function callJson<T>(args: string[]): Promise<T> {
  return readJson(args, await callCli([...args, '--json']))
}
