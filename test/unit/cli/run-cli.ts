import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

export const BIN = fileURLToPath(new URL('../../../dist/cli/bin.cjs', import.meta.url))

export interface CliResult {
  code: number | null
  out: string
  err: string
}

/** Starts the built program; stdin is closed unless text is given. */
export function startCli(args: string[], env: Record<string, string> = {}): ChildProcess {
  if (!existsSync(BIN)) throw new Error('dist/ is missing: `npm run build` first')
  return spawn(process.execPath, [BIN, ...args], { stdio: 'pipe', env: { ...process.env, ...env } })
}

export async function runCli(args: string[], input = ''): Promise<CliResult> {
  const child = startCli(args)
  child.stdin?.on('error', () => {})
  child.stdin?.end(input)
  return finishCli(child)
}

/** Runs a command inside this process. The commands are loaded only for the test files that call them. */
export async function callCli(args: string[]): Promise<CliResult> {
  const { code, stdout, stderr } = await (await import('../../helpers/call-cli.ts')).callCli(args)
  return { code, out: stdout, err: stderr }
}

export function finishCli(child: ChildProcess): Promise<CliResult> {
  let out = ''
  let err = ''
  child.stdout?.on('data', (chunk: Buffer) => {
    out += chunk.toString()
  })
  child.stderr?.on('data', (chunk: Buffer) => {
    err += chunk.toString()
  })
  return new Promise((resolve, reject) => {
    child.once('error', reject)
    child.once('close', (code) => resolve({ code, out, err }))
  })
}
