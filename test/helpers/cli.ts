import { execFile } from 'node:child_process'
import { environmentWith, MAIN } from './node-process.ts'

export interface CliResult {
  code: number
  stdout: string
  stderr: string
}

/** Runs a command of the program to its end; `input` is what it reads, and `nodejs` another Node.js. */
export function runCli(
  args: string[],
  timeoutMs = 120_000,
  input: string | Buffer = '',
  nodejs: string | null = null,
  main = MAIN
): Promise<CliResult> {
  return new Promise((resolve, reject) => {
    const options = { timeout: timeoutMs, env: environmentWith(nodejs) }
    execFile(nodejs ?? process.execPath, [main, ...args], options, (error, stdout, stderr) => {
      const code = error === null ? 0 : error.code
      if (typeof code === 'number') resolve({ code, stdout, stderr })
      else reject(error)
    }).stdin?.end(input)
  })
}

/** Runs a command with --json and reads what it printed. */
export async function runJson<T>(args: string[]): Promise<T> {
  return readJson(args, await runCli([...args, '--json']))
}

/** Parses a command's output, and throws if the command failed. */
export function readJson<T>(args: string[], { code, stdout, stderr }: CliResult): T {
  if (code !== 0) throw new Error(`${args.join(' ')}: exit code ${code}: ${stderr}`)
  return JSON.parse(stdout) as T
}
