import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { runCli } from '../helpers/cli.js'
import { makeTempDir } from '../helpers/cluster.js'
import { readSample } from '../helpers/samples.js'

/** Saves a contract, sends `lines` to it on two real validators, and returns what the command printed. */
async function runContract(name: string, code: string, lines: string): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'hp-manual-'))
  onTestFinished(() => rm(dir, { recursive: true, force: true }))
  await writeFile(join(dir, name), code, { mode: 0o755 })
  const args = ['devnet', '--nodes', '2', '--contract', join(dir, name), '--dir', join(dir, 'net')]
  const result = await runCli(args, undefined, lines)
  expect(result.code, result.stderr).toBe(0)
  return result.stdout
}

describe('the contracts of the manual, as printed', () => {
  it('the first contract counts messages, in a project', async () => {
    const dir = await makeTempDir()
    await runCli(['init', dir, '--template', 'python'])
    await writeFile(join(dir, 'bin/contract.py'), await readSample('docs/contracts.md', 'Write a handler'))
    expect(await runCli(['dev', dir, '--once', '--nodes', '1'], undefined, 'a\nb\n')).toMatchObject({
      code: 0,
      stdout: '1\n2\n'
    })
  })

  it('the contract with state counts lines', async () => {
    const code = await readSample('docs/contracts.md', 'Without a library')
    expect(await runContract('count.py', code, 'a\nb\nc\n')).toMatch(/^1\n2\n3$/m)
  })
})
