import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { listEntries } from '../../../src/adapters/files.ts'
import { Mirror } from '../../../src/adapters/mirror.ts'
import { type AdapterOptions, DEFAULT_OPTIONS } from '../../../src/adapters/options.ts'
import { prepareProgram, writeBin } from '../../../src/cli/project/prepare.ts'
import { createContractDir, loadConfig } from '../../../src/config/index.ts'
import { readManifest, readPiece } from '../../../src/governance/programs/published.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { type Tree, writeTree } from '../../helpers/trees.ts'

async function makeNode(files: Tree, links: Record<string, string> = {}): Promise<string> {
  const dir = writeTree(fs.realpathSync(await makeTempDir()), { 'state/db': 'data', ...files })
  for (const [path, target] of Object.entries(links)) {
    fs.mkdirSync(dirname(join(dir, path)), { recursive: true })
    fs.symlinkSync(target, join(dir, path))
  }
  return dir
}

/** Returns the mirror's bin/, as a new adapter makes it. */
function mirrorOf(dir: string, options: Partial<AdapterOptions> = {}, name = 'mirror'): string {
  const mirror = new Mirror({ ...DEFAULT_OPTIONS, data: ['bin/db'], ...options }, join(dir, 'state'), name)
  mirror.attach(join(dir, 'state'))
  return mirror.bin as string
}

describe('packages', () => {
  const files = { 'bin/store/index.js': '', 'bin/node_modules/.pnpm/a/index.js': '', 'bin/node_modules/b/index.js': '' }
  const findsData = (bin: string, name: string, up: string) =>
    fs.existsSync(join(fs.realpathSync(join(bin, 'node_modules', name)), up, 'db'))

  it.each([
    ['store', '../store', false],
    ['@own/store', '../../store', false],
    ['store', '../store', true]
  ])('find the data if npm has linked them, as %s to %s (survey: %s)', async (name, target, survey) => {
    const links = { [`bin/node_modules/${name}`]: target, 'bin/node_modules/a': '.pnpm/a' }
    const bin = mirrorOf(await makeNode(files, links), { survey })
    expect([findsData(bin, name, '..'), findsData(bin, 'b', '../..')]).toEqual([true, false])
    expect(fs.existsSync(join(bin, 'node_modules/a/index.js'))).toBe(true)
  })

  it('are one link if all are installed, unless the project has them copied', async () => {
    const dir = await makeNode(files, { 'bin/node_modules/a': '.pnpm/a' })
    expect(fs.lstatSync(join(mirrorOf(dir), 'node_modules')).isSymbolicLink()).toBe(true)
    expect(findsData(mirrorOf(dir, { copypackages: true }), 'b', '../..')).toBe(true)
  })
})

describe('a kept mirror', () => {
  const names = ['intact', 'removed', 'written', 'replaced', 'opened', 'half']
  const files = Object.fromEntries(names.map((name) => [`bin/lib/${name}`, 'code']))
  const describeTree = (bin: string) =>
    [...listEntries(bin)]
      .map(([path, stats]) => {
        const place = join(bin, path)
        if (stats.isSymbolicLink()) return [path, fs.readlinkSync(place)]
        return [path, stats.mode, stats.isFile() && [stats.mtimeNs, fs.readFileSync(place, 'utf8')]]
      })
      .sort()

  it('is repaired until it equals a new one, and keeps what is intact', async () => {
    const dir = await makeNode({ ...files, 'bin/views/a': '' }, { 'bin/link': 'lib' })
    const options = { local: ['bin/log/'] }
    const bin = mirrorOf(dir, options)
    const copiedAt = () => fs.statSync(join(bin, 'lib/intact'), { bigint: true }).ctimeNs
    const first = copiedAt()
    for (const path of ['lib/removed', 'lib/replaced', 'link', 'db', 'views'])
      fs.rmSync(join(bin, path), { recursive: true })
    for (const name of ['written', 'opened']) fs.chmodSync(join(bin, 'lib', name), 0o644)
    const added = ['lib/written', 'lib/replaced/a', 'link', 'db', 'views', 'lib/stray', 'lib/__pycache__/a', 'log/a']
    writeTree(bin, Object.fromEntries(added.map((path) => [path, 'else'])))
    fs.chmodSync(join(bin, 'lib/written'), 0o444)
    fs.utimesSync(join(bin, 'lib/half'), new Date(), new Date())
    expect(describeTree(mirrorOf(dir, options))).toEqual(describeTree(mirrorOf(dir, options, 'new')))
    expect(copiedAt()).toBe(first)
  })

  it('follows a new program whose files have the same names and sizes', async () => {
    const dir = await makeNode({ ...files, next: 'next' })
    mirrorOf(dir)
    fs.renameSync(join(dir, 'next'), join(dir, 'bin/lib/intact'))
    expect(fs.readFileSync(join(mirrorOf(dir), 'lib/intact'), 'utf8')).toBe('next')
  })

  it('lets a program write the caches that a survey does not report', async () => {
    const dir = await makeNode(files)
    const mirror = new Mirror({ ...DEFAULT_OPTIONS, data: ['bin/db'] }, join(dir, 'state'), 'mirror')
    mirror.attach(join(dir, 'state'))
    writeTree(mirror.bin as string, { '.cache/a': '' })
    expect(mirror.collect()).toBeNull()
    mirror.attach(join(dir, 'state'))
    expect(fs.readdirSync(mirror.bin as string)).toEqual(['db', 'lib'])
  })
})

async function prepare(json: object, files: Tree = {}) {
  const text = JSON.stringify({ adapter: 'http', binary: 'node', binargs: ['bin/app.js'], ...json })
  const project = writeTree(await makeTempDir(), { 'contract.json': text, 'bin/app.js': '', ...files })
  return await prepareProgram(project, { workDir: await makeTempDir() })
}

describe('hidden entries of bin/', () => {
  const hidden = ['.out/page.js', '.out/.env', '.out/.git/config', '.env', '.notes/a']
  const files = Object.fromEntries(hidden.map((path) => [`bin/${path}`, 'text']))
  const hiddenOf = (program: { files: { path: string }[] }) =>
    program.files.map(({ path }) => path).filter((path) => path.includes('/.'))

  it('stay behind, with a note that names the key', async () => {
    const { manifest, notes } = await prepare({ adapteroptions: { shutdown: true } }, files)
    expect([hiddenOf(manifest), notes]).toEqual([[], [expect.stringContaining('name it in "include"')]])
  })

  it('are not published because the command names a file in them', async () => {
    const { manifest } = await prepare({ binargs: ['-e', '1', '--key=bin/.out/page.js'] }, files)
    expect(hiddenOf(manifest)).toEqual([])
    await expect(prepare({ binargs: ['bin/.out/page.js'] }, files)).rejects.toThrow('"include": ["bin/.out"]')
  })

  it('reach a node and its peers without secrets', async () => {
    const program = await prepare({ include: ['bin/.out/'] }, files)
    expect(hiddenOf(program.manifest)).toEqual(['bin/.out/page.js'])
    const dir = join(await makeTempDir(), 'node')
    await createContractDir(dir, { binary: 'node', binargs: program.manifest.args })
    await writeBin(program, dir)
    writeTree(dir, files)
    const config = await loadConfig(dir)
    expect((await readManifest(config)).files).toEqual(program.manifest.files)
    expect(`${await readPiece(config, ['bin/.out/page.js'], 0)}`).toBe('text')
    for (const path of hidden.slice(1)) await expect(readPiece(config, [`bin/${path}`], 0)).rejects.toThrow('no file')
  })

  it.each([
    ['bin/.env', 'the usual name of a secret'],
    ['bin/.git/', 'the usual name of a secret'],
    ['bin/.*', 'does not accept patterns'],
    ['bin/..', 'directly in bin/'],
    ['.out', 'directly in bin/'],
    ['bin/.typo', 'does not exist']
  ])('cannot be included as %s', async (path, words) => {
    await expect(prepare({ include: [path] }, files)).rejects.toThrow(words)
  })
})
