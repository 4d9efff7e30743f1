/** Conversations with a program that `devnet` runs. */
import { spawnSync } from 'node:child_process'
import { resolve } from 'node:path'
import { expect } from 'vitest'
import { runCli } from './cli.ts'
import { needs } from './needs.ts'

export const installed = (name: string) => needs(name, spawnSync('sh', ['-c', `command -v ${name}`]).status === 0)
export const SERVER = resolve('test/fixtures/web-server.cjs')

/** Sends lines to a devnet, and returns the answers. */
export async function talkToDevnet(options: string[], lines: string[], nodes = 1): Promise<string[]> {
  const command = ['devnet', '-n', String(nodes), '--timeout', '120', ...options]
  const { code, stdout, stderr } = await runCli(command, 300_000, `${lines.join('\n')}\n`)
  expect(/^error: /m.test(stdout) ? [1, 3] : [0], stderr).toContain(code)
  return (stdout.split('node.log\n').at(-1) as string).split('\n').slice(0, -1)
}

export const talk = (args: string[], lines: string[], nodes = 1) => talkToDevnet(['--contract', ...args], lines, nodes)
