import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmod, readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { runCli } from '../../helpers/cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { installScriptContract } from '../../helpers/hotpocket-script.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { findFreeRow } from '../../helpers/ports.ts'

async function writeProgram(path: string, lines: string[]): Promise<string> {
  await writeFile(path, `${lines.join('\n')}\n`)
  await chmod(path, 0o755)
  return path
}

describe('devnet', () => {
  it('runs a folder made for hpdevkit, and shows what the contract prints by node', async () => {
    const dist = await makeTempDir()
    installScriptContract(dist)
    const contract = { bin_path: '/usr/bin/node', bin_args: 'index.cjs', environment: { WORD: 'answered' } }
    await writeFile(join(dist, 'hp.cfg.override'), JSON.stringify({ contract }))
    const args = ['--interface', 'hotpocket', '--contract', dist, '--base-port', String(await findFreeRow(4))]
    const script = 'console.log("printed"); return process.env.WORD\n'
    const { code, stdout, stderr } = await runCli(['devnet', '-n', '2', '--timeout', '120', ...args], 200_000, script)
    expect(stderr.split('\n')).toEqual(expect.arrayContaining(['node1 | printed', 'node2 | printed']))
    expect([code, stdout]).toEqual([0, expect.stringMatching(/wss:.*answered/s)])
  })
  it.each([
    [
      'says that it failed',
      ['#!/bin/sh', 'echo spoilt >&2', 'exit 7'],
      [/exit code 7/, /contract\.stderr\.log.*\n +spoilt/]
    ],
    ['cannot be started', ['#!/no/such/interpreter'], [/could not be started/, /node\.log, ends/, /the interpreter/]]
  ])('tells why a contract that %s gave no answer, and what its log says', async (_, lines, words) => {
    const contract = await writeProgram(join(await makeTempDir(), 'own.sh'), lines)
    const { code, stderr } = await runCli(['devnet', '-n', '1', '--once', '--contract', contract])
    expect(code).toBe(1)
    for (const word of words) expect(stderr).toMatch(word)
  })
  it('does not report a success if it is stopped while a piped line is open', async () => {
    const contract = await writeProgram(join(await makeTempDir(), 'slow.sh'), [
      '#!/bin/bash',
      `input=$(sed -n '/^ "user": {/,$p' | grep -m1 -xE ' +[0-9]+,' | tr -dc 0-9)`,
      '[[ -n $input ]] && grep -q hello <&"$input" && echo running >&2 && exec sleep 600',
      'exit 0'
    ])
    const child = spawn(process.execPath, [MAIN, 'devnet', '-n', '1', '--logs', 'all', '--contract', contract])
    const ended = once(child, 'close')
    child.stdout.resume()
    child.stdin.write('hello\n')
    let said = ''
    child.stderr.on('data', (chunk) => {
      said += chunk
      if (said.includes('running') && !child.killed) child.kill('SIGINT')
    })
    expect([await ended, said]).toEqual([[3, null], expect.stringContaining('do not repeat the 1 in doubt')])
  })
  it.each(['who reads it has gone', 'its terminal is closed'])('removes what it made when %s', async (why) => {
    const tmpdir = await makeTempDir()
    const args = [MAIN, 'devnet', '-n', '1', ...(why.startsWith('who') ? ['--once'] : [])]
    const child = spawn(process.execPath, args, {
      env: { ...process.env, TMPDIR: tmpdir },
      stdio: ['ignore', 'pipe', 'inherit']
    })
    const ended = once(child, 'close')
    let said = ''
    for await (const chunk of child.stdout.iterator({ destroyOnReturn: false })) {
      said += chunk
      if (said.includes(why.startsWith('who') ? 'removed at the end' : 'node.log')) break
    }
    if (why.startsWith('who')) child.stdout.destroy()
    else child.kill('SIGHUP')
    expect(await ended).toEqual([0, null])
    expect(await readdir(tmpdir)).toEqual([])
  })
})
