/** Runs .ci/install with a list of its own, and with a mock of apt that installs into a temporary folder. */
import { spawnSync } from 'node:child_process'
import { chmodSync, existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { makeTempDir } from '../helpers/cluster.ts'
import { NEEDS_LINUX } from '../helpers/needs.ts'
import { writeTree } from '../helpers/trees.ts'

const MOCKS = {
  id: 'echo 0',
  'apt-cache': 'if [ "$2" = snap-only ]; then echo "  Candidate: (none)"; else echo "  Candidate: 1.0"; fi',
  'apt-get': `[ "$1" = install ] || exit 0
    for name; do case $name in install | -*) ;; snap-only) exit 100 ;; *) cp bin/id "packaged/$name" ;; esac; done`
}

/** `programs` come first on the PATH. Each package has one program of its own name. */
async function install(packages: string[], programs: Record<string, string> = {}) {
  const scripts = Object.entries({ ...MOCKS, ...programs }).map(([name, code]) => [
    `bin/${name}`,
    `#!/bin/sh\n${code}\n`
  ])
  const dir = writeTree(await makeTempDir(), {
    ...Object.fromEntries(scripts),
    'packaged/.keep': '',
    install: readFileSync('.ci/install', 'utf8'),
    packages: packages.map((name) => `ci ${name} ${name} a use\n`).join('')
  })
  for (const name of readdirSync(join(dir, 'bin'))) chmodSync(join(dir, 'bin', name), 0o755)
  const env = { PATH: `${dir}/bin:${dir}/packaged:${process.env.PATH}` }
  const result = spawnSync('bash', ['install'], { cwd: dir, env, encoding: 'utf8' })
  return { ...result, dir, installed: packages.filter((name) => existsSync(join(dir, 'packaged', name))) }
}

describe('.ci/install', NEEDS_LINUX, () => {
  it('installs what is missing, and names what the distribution does not have', async () => {
    expect(await install(['present', 'absent', 'snap-only'], { present: 'true' })).toMatchObject({
      status: 0,
      installed: ['absent'],
      stdout: expect.stringMatching(/^Missing: snap-only\./)
    })
  })

  it('fails if a program that does not work hides the packaged one', async () => {
    const { status, stderr, installed, dir } = await install(['proxy'], { proxy: 'exit 1' })
    expect(installed).toEqual(['proxy'])
    expect(stderr).toContain(`do not work, and would fail their tests: ${dir}/bin/proxy.`)
    expect(status).toBe(1)
  })
})
