import { chmod, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { runCli } from '../../helpers/cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { readSample } from '../../helpers/samples.ts'
import { writeTree } from '../../helpers/trees.ts'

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

  it('the contract in shell numbers a user’s lines', async () => {
    const code = await readSample('docs/without-libraries.md', 'A contract in shell', 'bash')
    const manifest = '{"binary": "bin/notes.sh", "frames": false}'
    const dir = writeTree(await makeTempDir(), { 'contract.json': manifest, 'bin/notes.sh': code })
    await chmod(join(dir, 'bin/notes.sh'), 0o755)
    expect(await runCli(['dev', dir, '--once', '--nodes', '2'], undefined, 'a\nb\nc\n')).toMatchObject({
      code: 0,
      stdout: 'note 1: a\nnote 2: b\nnote 3: c\n'
    })
  })
})
