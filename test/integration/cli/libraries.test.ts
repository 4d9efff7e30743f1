import { execFile } from 'node:child_process'
import { mkdir, readdir, readFile, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { prepareProgram } from '../../../src/cli/project/prepare.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

const OLD_LIBRARY = 'a node with the fdlist interface must start this contract; kv.tree'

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
    '--libraries warns once if it replaces an outdated %s',
    async (path) => {
      const manifest = path.startsWith('vendor') && { 'package.json': '"file:vendor/hp-p2p"' }
      const dir = await makeProject({ [path]: OLD_LIBRARY, ...manifest })
      expect(await callCli(['init', dir, '--libraries'])).toMatchObject({
        code: 0,
        stderr: expect.stringContaining('may behave differently')
      })
      expect(await callCli(['init', dir, '--libraries'])).toMatchObject({ code: 0, stderr: '' })
    }
  )

  it('--libraries leaves the old copy if it cannot write the new one', async () => {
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

  it('--example gives each copy from the gallery its own password, in the account and in the sample', async () => {
    const copy = async () => {
      const dir = await makeTempDir()
      await callCli(['init', dir, '--example', 'gallery/django'])
      const password = /SUPERUSER_PASSWORD=(\S+)/.exec(await readFile(join(dir, 'install.sh'), 'utf8'))?.[1]
      expect(await readFile(join(dir, 'contract.json'), 'utf8')).toContain(`password=${password}"`)
      return password
    }
    expect(await copy()).not.toBe(await copy())
  })

  it("--example puts that password into a sample's header for Basic authentication", async () => {
    const dir = await makeTempDir()
    await callCli(['init', dir, '--example', 'gallery/radicale'])
    const account = /echo '(ada:\w+)' >bin\/users/.exec(await readFile(join(dir, 'install.sh'), 'utf8'))?.[1]
    const headers = (await readFile(join(dir, 'contract.json'), 'utf8')).matchAll(/Basic ([\w+/=]+)/g)
    expect(Array.from(headers, ([, text = '']) => atob(text))).toEqual([account, account])
  })
})
