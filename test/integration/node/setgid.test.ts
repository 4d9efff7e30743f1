import { chmod, mkdir, mkdtemp, rm, stat, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, it, onTestFinished } from 'vitest'
import { createContractDir, loadConfig } from '../../../src/config/index.ts'
import { Lifecycle } from '../../../src/engine/lifecycle/lifecycle.ts'
import { openDisk } from '../../../src/engine/replication/disk.ts'
import { TRUE } from '../../helpers/needs.ts'
import { quickDir } from '../../helpers/quick-dir.ts'

const log = pino({ level: 'silent' })

it.each([
  ['a shared folder', ['..', '.', 'bin', 'bin/seed', 'hist', 'log', 'private'], ['..', 'log']],
  ['a copied program', ['bin', 'bin/seed'], []]
])('a start clears the setgid bit of %s wherever a contract would meet it', async (_, given, kept) => {
  const parent = await mkdtemp(join(quickDir(), 'hp-setgid-'))
  const dir = join(parent, 'node')
  await createContractDir(dir, { binary: TRUE, extra: { sandbox: 'off' } })
  const lifecycle = new Lifecycle(dir, log)
  onTestFinished(async () => {
    await lifecycle.stop()
    await rm(parent, { recursive: true, force: true })
  })
  for (const name of ['bin/seed', 'private']) await mkdir(join(dir, name))
  await symlink(parent, join(dir, 'link'))
  for (const name of given) await chmod(join(dir, name), 0o2700)
  await openDisk(await loadConfig(dir), log, lifecycle)
  const modes = await Promise.all(given.map(async (name) => (await stat(join(dir, name))).mode & 0o7777))
  expect(modes).toEqual(given.map((name) => (kept.some((each) => each === name) ? 0o2700 : 0o700)))
})
