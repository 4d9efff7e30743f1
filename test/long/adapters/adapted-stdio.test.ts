import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { runCli } from '../../helpers/cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { installed, talk } from '../../helpers/devnet-talk.ts'
import { writeTree } from '../../helpers/trees.ts'

describe('the stdio adapter', () => {
  it('runs bc', installed('bc'), async () => {
    expect(await talk(['bc', '--adapter', 'stdio'], ['2^70'])).toEqual(['1180591620717411303424'])
  })

  it('ends the lines of `dev` and `check` as a terminal does, and those of a pipe as they were', async () => {
    const json = { adapter: 'stdio', binary: 'sh', binargs: ['-c', 'read -r line && echo "<$line>" || echo open'] }
    const project = writeTree(await makeTempDir(), { 'contract.json': JSON.stringify(json), 'bin/readme.txt': '' })
    const { stdout } = await runCli(['dev', project, '--once', '--nodes', '1'], undefined, 'a\n/read b\nc')
    expect(stdout).toBe('<a>\n<b>\nopen\n')
    const strict = join(writeTree(await makeTempDir(), { tool: '#!/bin/sh\nread -r line && echo $line\n' }), 'tool')
    expect(await runCli(['check', strict, '--adapter', 'stdio', '--rounds', '1'])).toMatchObject({ code: 0 })
  })

  it('gets the hints of a check that passes, and short lines of one that fails', async () => {
    const folder = writeTree(await makeTempDir(), {
      lenient: `#!/bin/sh\necho "No module named 'humanize'" >&2\n`,
      minified: `#!/bin/sh\necho ${'x'.repeat(2000)} >&2\nexit 1\n`
    })
    const check = (name: string) => runCli(['check', join(folder, name), '--rounds', '1'])
    expect(await check('lenient')).toMatchObject({ code: 0, stderr: expect.stringContaining('pip install') })
    expect((await check('minified')).stdout).toMatch(/^ +x{400}…$/m)
  })

  it('is suggested for a program that answers nothing', async () => {
    const folder = writeTree(await makeTempDir(), { mute: '#!/bin/sh\n' })
    expect((await runCli(['check', join(folder, 'mute'), '--rounds', '1'])).stderr).toContain('`--adapter stdio`')
    const { stderr } = await runCli(['devnet', '-n', '1', '--once', '--contract', join(folder, 'mute')])
    expect(stderr).toContain('`--adapter stdio`')
  })
})
