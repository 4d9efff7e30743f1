import { execFile } from 'node:child_process'
import { mkdir, readdir, readFile, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.js'
import { prepareProgram } from '../../../src/cli/project/prepare.js'
import { callCli } from '../../helpers/call-cli.js'
import { makeTempDir } from '../../helpers/cluster.js'

/** What every library of release 0.2 says when it is started as a resident program. */
const OLD_LIBRARY = 'a node with the fdlist interface must start this contract: try `hp-p2p dev`'

async function makeProject(files: Record<string, string>, resident = true): Promise<string> {
  const dir = await makeTempDir()
  const json = JSON.stringify({ binary: '/bin/sh', binargs: ['bin/main'], resident })
  for (const [path, text] of Object.entries({ 'contract.json': json, 'bin/main': '', ...files })) {
    await mkdir(dirname(join(dir, path)), { recursive: true })
    await writeFile(join(dir, path), text)
  }
  return dir
}

const notesOf = async (dir: string) => (await prepareProgram(dir, { workDir: dir })).notes

describe('a program gets a note', () => {
  it('for each requirement that is not in bin/', async () => {
    const dir = await makeProject({
      'requirements.txt':
        '# pins\nTyping.Extensions==4\nmsgpack>=1 # a;b\r\npywin32; os_name == "nt"\n-r more.txt\nattrs',
      'bin/main.py': '',
      'bin/typing_extensions-4.0.0.dist-info/METADATA': ''
    })
    expect(await notesOf(dir)).toEqual([
      expect.stringMatching(/^requirements.txt names msgpack, attrs, and .*pip install/)
    ])
  })

  it.each(['bin/hp-contract.mjs', 'bin/hp_contract.py', 'bin/main'])(
    'if it is resident with an old %s',
    async (path) => {
      expect(await notesOf(await makeProject({ [path]: OLD_LIBRARY }))).toEqual([
        expect.stringContaining(`${path} has the library of release 0.2`)
      ])
      expect(await notesOf(await makeProject({ [path]: OLD_LIBRARY }, false))).toEqual([])
    }
  )

  it('if it is resident in C or Rust, and none with a current library', async () => {
    const notesWith = async (source: string) =>
      notesOf(await makeProject({ 'bin/main': await readFile(join(PACKAGE_DIR, source), 'utf8') }))
    for (const source of ['templates/c/hp.c', 'templates/rust/src/hp.rs'])
      expect(await notesWith(source)).toEqual([expect.stringContaining('a template that cannot be resident')])
    for (const source of ['dist/sdk/hp.go', 'dist/sdk/hp_contract.py', 'dist/sdk/contract.js'])
      expect(await notesWith(source)).toEqual([])
  })
})

describe('init', () => {
  it('--libraries renews the copies that a project has, and nothing behind a link', async () => {
    const dir = await makeProject({ shared: OLD_LIBRARY })
    expect(await callCli(['init', dir, '--libraries'])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('has no library')
    })
    await symlink('../shared', join(dir, 'bin/hp_contract.py'))
    expect(await callCli(['init', dir, '--libraries'])).toMatchObject({ code: 0 })
    expect(await notesOf(dir)).toEqual([])
    expect(await readdir(dir)).toEqual(['bin', 'contract.json', 'hp_testing.py', 'shared'])
    expect(await readFile(join(dir, 'shared'), 'utf8')).toBe(OLD_LIBRARY)
  })

  it.each(['bin/hp-contract.mjs', 'bin/hp_contract.py', 'hp/hp.go', 'vendor/hp-p2p/dist/sdk/contract.js'])(
    '--libraries keeps the edition of %s until the author chooses another',
    async (path) => {
      const manifest = path.startsWith('vendor') && { 'package.json': '"file:vendor/hp-p2p"' }
      const dir = await makeProject({ [path]: 'the message is not JSON', ...manifest })
      const renew = async (...options: string[]) => {
        const { stdout } = await callCli(['init', dir, '--libraries', '--json', ...options])
        const [, stated] = /edition = "hp-p2p edition (.*)"/i.exec(await readFile(join(dir, path), 'utf8')) ?? []
        expect(JSON.parse(stdout).edition).toBe(stated)
        return stated
      }
      expect([await renew(), await renew(), await renew('--edition', '0.4'), await renew()]).toEqual([
        '0.3',
        '0.3',
        '0.4',
        '0.4'
      ])
      await writeFile(join(dir, path), 'the message is not JSON, the message is not UTF-8')
      expect(await renew()).toBe('0.4')
      await writeFile(join(dir, path), 'const edition = "0.4"')
      expect(await renew()).toBe('0.5')
      await writeFile(join(dir, path), 'var edition = "hp-p2p edition 9.0"')
      expect((await callCli(['init', dir, '--libraries'])).stderr).toContain('has edition 9.0')
    }
  )

  it('--libraries keeps an edition whose line a linter has rewritten', async () => {
    const dir = await makeProject({ 'bin/hp-contract.mjs': "const EDITION = '0.3'\n'the message is not UTF-8'" })
    expect(JSON.parse((await callCli(['init', dir, '--libraries', '--json'])).stdout).edition).toBe('0.3')
  })

  it('--libraries leaves the old copy, which alone tells the edition, if it cannot write the new one', async () => {
    const old = 'the message is not JSON'
    const dir = await makeProject({ 'bin/hp_contract.py': old })
    // A limit on the size of files fails a write halfway, as a full disk does.
    const command = [process.execPath, join(PACKAGE_DIR, 'dist/cli/bin.cjs'), 'init', dir, '--libraries']
    await expect(promisify(execFile)('sh', ['-c', 'ulimit -f 1; exec "$@"', 'sh', ...command])).rejects.toThrow('EFBIG')
    expect(await readFile(join(dir, 'bin/hp_contract.py'), 'utf8')).toBe(old)
    expect(await readdir(join(dir, 'bin'))).toEqual(['hp_contract.py', 'main'])
  })

  it('--example copies only an example, and overwrites nothing', async () => {
    const dir = await makeTempDir()
    const copy = async (example: string) => (await callCli(['init', dir, '--example', example])).stderr
    expect(await copy('../templates')).toContain('the examples are counter')
    expect(await copy('counter')).toBe('')
    expect((await prepareProgram(dir, { workDir: dir })).name).toBe('counter')
    expect(await copy('counter')).toContain('already has bin, contract.json')
  })

  it('--example copies a program of the gallery, but not the gallery', async () => {
    const dir = await makeTempDir()
    expect((await callCli(['init', dir, '--example', 'gallery'])).stderr).toContain('gallery/datasette, gallery/django')
    expect(await callCli(['init', dir, '--example', 'gallery/django'])).toMatchObject({ code: 0 })
    expect(await readdir(dir)).toEqual(['contract.json', 'install.sh'])
  })
})
