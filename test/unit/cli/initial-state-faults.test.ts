import { mkdir, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import { prepareProgram } from '../../../src/cli/project/prepare.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

const WITH_LIBRARY = '// state/kv, must start this contract: try'

async function prepare(program: string, path: string, content: string | Buffer) {
  const dir = await makeTempDir()
  const json = '{"binary":"/usr/bin/env","binargs":["node","bin/c.mjs"]}'
  for (const [name, bytes] of Object.entries({ 'contract.json': json, 'bin/c.mjs': program, [path]: content })) {
    await mkdir(dirname(join(dir, name)), { recursive: true })
    await writeFile(join(dir, name), bytes)
  }
  return await prepareProgram(dir, { workDir: dir })
}

it.each([
  ['state/kv/a.json', '{ "days": 3, }', 'is not JSON'],
  ['state/kv/a.json', '', 'is not JSON'],
  ['state/kv/a.json', Buffer.from('"é"', 'latin1'), 'is not UTF-8'],
  ['state/kv/a.json', Buffer.from('5', 'utf16le'), 'is not UTF-8'],
  ['state/kv/a.json.txt', '5', 'would be ignored'],
  ['state/kv/order/1.json', '5', 'is in a subfolder: name it state/kv/order%2F1.json'],
  ['state/db.sqlite', 'create table t(a);', 'is not an SQLite database'],
  ['state/db.sqlite-wal', '7', 'holds changes']
])('names %s (%#), and refuses it only if a library would read it', async (path, content, words) => {
  await expect(prepare(WITH_LIBRARY, path, content)).rejects.toThrow(`${path} ${words}`)
  expect((await prepare('', path, content)).notes.join()).toContain(`${path} ${words}`)
})

it('takes a file with a byte order mark and line ends of Windows', async () => {
  expect((await prepare(WITH_LIBRARY, 'state/kv/a.json', '\ufeff{\r\n}\r\n')).notes).toEqual([])
})

it('does not take a first state that cannot be examined for an empty one', async () => {
  const dir = await makeTempDir()
  await mkdir(join(dir, 'bin'))
  await writeFile(join(dir, 'bin/c.mjs'), '')
  await writeFile(join(dir, 'contract.json'), '{"binary":"/usr/bin/env","binargs":["node","bin/c.mjs"]}')
  await symlink('state', join(dir, 'state'))
  await expect(prepareProgram(dir, { workDir: dir })).rejects.toThrow('the initial state cannot be read: ELOOP')
})
