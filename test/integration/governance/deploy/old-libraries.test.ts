import { cpSync, existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { checkLibraries, isOldLibrary } from '../../../../src/base/compat/old-libraries.ts'
import { listFilesBelow } from '../../../../src/base/util/file-texts.ts'
import { PACKAGE_DIR } from '../../../../src/base/util/package.ts'
import { callCli } from '../../../helpers/call-cli.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { listReleases, unpackRelease } from '../../../helpers/release.ts'
import { writeTree } from '../../../helpers/trees.ts'

const LIBRARIES = ['dist/sdk/contract.js', 'dist/sdk/hp_contract.py', 'dist/sdk/hp.go']

// Release 0.1 had no library.
it.each(listReleases().slice(1))('the library of release 0.%s is refused if it is older than 0.8', async (release) => {
  const dir = await makeTempDir()
  await unpackRelease(release, dir)
  const [project, node] = [join(dir, 'project'), join(dir, 'new-node')]
  const create = () => callCli(['new', node, '--binary', project])
  if (Number(release) < 8) {
    const { code, stderr } = await create()
    expect([code, stderr]).toEqual([1, expect.stringContaining('bin/hp-contract.mjs holds an outdated contract')])
    expect(existsSync(node)).toBe(false)
    expect((await callCli(['init', project, '--libraries'])).stderr).toContain('may behave differently')
  }
  expect(await create()).toMatchObject({ code: 0 })
})

it.each(LIBRARIES)('%s is outdated if it states an earlier edition, or repeats a migration', async (path) => {
  const text = readFileSync(join(PACKAGE_DIR, path), 'utf8')
  const dir = writeTree(await makeTempDir(), {
    edition: text.replace('hp-p2p edition 0.6', 'hp-p2p edition 0.5'),
    repeats: `${text.replaceAll('ran, and is skipped', '')} has changed since it ran, and does not run again`
  })
  for (const name of ['edition', 'repeats']) expect(await isOldLibrary(join(dir, name)), name).toBe(true)
})

it('a program may hold this whole package, or mention the store', async () => {
  const dir = writeTree(await makeTempDir(), { 'main.rs': 'open("state/kv.tree/root")' })
  cpSync(join(PACKAGE_DIR, 'src/sdk'), join(dir, 'sdk'), { recursive: true })
  const files = [...(await listFilesBelow(dir)), ...(await listFilesBelow(join(PACKAGE_DIR, 'dist')))]
  expect(await checkLibraries(files.map((file) => [file, file]))).toBeNull()
})

it('the command of release 0.12, which names old libraries, is none itself', async () => {
  const texts = [
    'a node with the fdlist interface must start this contract',
    'kv.tree',
    'has changed since it ran, and does not run again'
  ]
  const dir = writeTree(await makeTempDir(), { library: texts.join(), command: `${texts} /v1/programs/describe` })
  expect(await isOldLibrary(join(dir, 'library'))).toBe(true)
  expect(await isOldLibrary(join(dir, 'command'))).toBe(false)
})

it.each([...LIBRARIES, 'dist/program/hp-adapter.mjs'])('%s states its version in its last line', (path) => {
  const text = readFileSync(join(PACKAGE_DIR, path), 'utf8')
  const { version } = JSON.parse(readFileSync(join(PACKAGE_DIR, 'package.json'), 'utf8'))
  expect(/ hp-p2p (?:adapter|contract library), version (.*)\n$/.exec(text)?.[1]).toBe(version)
})
