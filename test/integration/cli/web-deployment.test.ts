// The web template's scripts `deployment` and `admin-link`, bundled so that they need no installed project.
import { spawnSync } from 'node:child_process'
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

const TEMPLATE = join(PACKAGE_DIR, 'templates/web')

it('keeps deployment.json sound, and trial links out of it', async () => {
  const dir = await makeTempDir()
  const file = join(dir, 'deployment.json')
  cpSync(join(TEMPLATE, 'deployment.json'), file)
  buildSync({
    entryPoints: ['deployment', 'admin-link'].map((name) => join(TEMPLATE, `src/${name}.ts`)),
    outdir: dir,
    outExtension: { '.js': '.mjs' },
    bundle: true,
    format: 'esm',
    platform: 'node',
    alias: { 'hp-p2p/client': join(PACKAGE_DIR, 'src/client/keys.ts') }
  })
  const run = (line: string) =>
    spawnSync(process.execPath, line.replace(' ', '.mjs ').split(' '), { cwd: dir, encoding: 'utf8' })

  const { stdout } = run('deployment add --domain App.example North South=s.app.example')
  expect(stdout).toMatch(/^North: https:\/\/north.app.example\/#join=\w+\nSouth: https:\/\/s.app.example\/#join=/)
  const written = readFileSync(file, 'utf8')
  const refusals = {
    'deployment link North=north.example': 'cannot move to another host',
    'deployment add East West=app.example': 'would share passkeys',
    'deployment add West=west.north.app.example': 'would share passkeys',
    'deployment add West=North.app.example:8443': 'would share passkeys',
    'deployment add East=http://east.app.example': 'https://',
    'deployment add A/B': 'no slash',
    'deployment add North': 'listed already',
    'deployment remove south': 'not among the organizations: North, South',
    'admin-link North https://north.app.example': 'npm run deployment'
  }
  for (const [line, words] of Object.entries(refusals))
    expect(run(line), line).toMatchObject({ status: 1, stdout: '', stderr: expect.stringContaining(words) })
  expect(run('admin-link North').stdout).toContain('http://localhost:8080/#join=')
  expect(readFileSync(file, 'utf8')).toBe(written)

  writeFileSync(file, `\ufeff${written.replaceAll('\n', '\r\n')}`)
  const [, key] = /^South: https:\/\/s\..*#join=\w{64}(\w{64})/.exec(run('deployment link South').stdout) ?? []
  const { North } = JSON.parse(written).organizations
  expect(JSON.parse(readFileSync(file, 'utf8')).organizations).toMatchObject({ North, South: { link: { key } } })

  // A firm's address may lie outside the domain.
  expect(run('deployment add East West=app.west.example Guest=s.app.example')).toMatchObject({
    stdout: expect.stringMatching(/east\.app\.example.*\n.*app\.west\.example/),
    stderr: expect.stringContaining('Guest shares the address of South')
  })

  for (const host of ['192.0.2.7', '[2001:db8::7]', 'http://127.0.0.1:8080', 'http://localhost:8080', '7.example']) {
    writeFileSync(file, written)
    const { status, stderr } = run(`deployment add East=${host}`)
    expect([status, stderr.includes('Passkeys do not work')], host).toEqual([0, !/localhost|example/.test(host)])
  }

  // Members belong to an organization by its exact name, so no way of saving the file may change a letter.
  const accented = written.replace('"North"', '"Café"')
  const wide = Buffer.from(`\ufeff${accented}`, 'utf16le')
  for (const bytes of [Buffer.from(accented, 'latin1'), wide, wide.subarray(2)]) {
    writeFileSync(file, bytes)
    expect(run('deployment link South')).toMatchObject({
      status: 1,
      stderr: expect.stringMatching(/as JSON in UTF-8/)
    })
    expect(readFileSync(file)).toEqual(bytes)
  }
  rmSync(file)
  expect(run('deployment add East').stderr).toContain('deployment.json cannot be read')
})
