import { execFileSync } from 'node:child_process'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

it('writes a package from which the client loads without any other, and renews it', async () => {
  const cwd = await makeTempDir()
  const folder = join(cwd, 'node_modules', 'hp-p2p')
  for (const _ of ['new', 'again']) expect(await callCli(['client', '--package', folder])).toMatchObject({ code: 0 })
  const script = "import('hp-p2p/client').then(({ HotPocketClient }) => console.log(typeof HotPocketClient.connect))"
  expect(execFileSync(process.execPath, ['-e', script], { cwd, encoding: 'utf8' })).toBe('function\n')
})

it.each(['{ "name": "shop" }', '{ "name": "hp-p2p", "bin": {} }'])(
  'does not overwrite the package %s',
  async (text) => {
    const folder = join(await makeTempDir(), 'app')
    await mkdir(folder)
    await writeFile(join(folder, 'package.json'), text)
    const result = await callCli(['client', '--package', folder])
    expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining('holds other files') })
    expect(await readFile(join(folder, 'package.json'), 'utf8')).toBe(text)
  }
)
