import { spawnSync } from 'node:child_process'
import { chmodSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { acquireNodeLock } from '../../../src/base/system/directory-lock.ts'
import { explainAbsence } from '../../../src/cli/operator/last-failure.ts'
import { createContractDir } from '../../../src/config/index.ts'
import { AdminError } from '../../../src/operator/admin-api/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { needs, TRUE } from '../../helpers/needs.ts'
import { MAIN } from '../../helpers/node-process.ts'

async function createNode(): Promise<string> {
  const dir = join(await makeTempDir(), 'node')
  await createContractDir(dir, { binary: TRUE })
  return dir
}

it.each<[string, (dir: string) => void, boolean]>([
  ['config-invalid', (dir) => writeFileSync(join(dir, 'cfg/hp.cfg'), ''), false],
  ['key-exposed', (dir) => chmodSync(join(dir, 'cfg/hp.cfg'), 0o777), true],
  ['cannot-start', (dir) => writeFileSync(join(dir, 'hist/format'), '999\n'), false]
])("status gives doctor's finding %s for a stopped node", async (code, harm, canStart) => {
  const dir = await createNode()
  const before = await callCli(['status', dir])
  expect(before.stderr).toContain('start it with `hp-p2p run`')
  harm(dir)
  const status = await callCli(['status', dir])
  const { checks } = JSON.parse((await callCli(['doctor', dir, '--json'])).stdout)
  const { found, advice } = checks.find((each: { code: string }) => each.code === code)
  expect(status.stderr).toContain(`[${code}] ${found} -> ${advice}`)
  expect([status.code, status.stderr.includes('start it with')]).toEqual([before.code, canStart])
})

it('status examines a node that holds its lock and does not answer', async () => {
  const dir = await createNode()
  onTestFinished((await acquireNodeLock(dir)).release)
  writeFileSync(join(dir, 'cfg/hp.cfg'), '')
  await expect(explainAbsence(dir, new AdminError('timeout', 'no answer'))).rejects.toThrow(/^no answer.*is empty/)
})

it('status names a read-only disk', needs('namespaces', spawnSync('unshare', ['-rm', TRUE]).status === 0), async () => {
  const script = 'mount --bind -o ro "$0" "$0" && exec "$@" status "$0"'
  const { stderr } = spawnSync('unshare', ['-rm', 'sh', '-c', script, await createNode(), process.execPath, MAIN])
  expect(String(stderr)).toMatch(/\[disk-unwritable\].*-> mount the file system/)
  expect(String(stderr)).not.toContain('start it')
})

it('status suspects a disk that is not mounted at an empty folder or a dead link, and nowhere else', async () => {
  const top = await makeTempDir()
  const status = async (path: string) => (await callCli(['status', join(top, path)])).stderr
  for (const path of ['', 'nodes/a']) expect(await status(path)).toContain(`${top} is empty, so mount`)
  symlinkSync(join(top, 'disk/node'), join(top, 'link'))
  expect(await status('link')).toContain('mount its disk')
  expect(await status('typo')).not.toContain('mount')
})
