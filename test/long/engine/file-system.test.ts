import { cp, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import type { DoctorReport } from '../../../src/operator/admin-api/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { mountFoldingDisk, releaseDisk } from '../../helpers/small-disk.ts'
import { warningsOf } from '../../helpers/warnings.ts'

vi.setConfig({ testTimeout: 300_000 })

it('a node whose file system cannot hold the agreed state says so, and does not pass for synced', async ({ skip }) => {
  const cluster = await Cluster.create({
    nodes: 1,
    observers: 1,
    contract: 'two-names.sh',
    config: { roundtime: 1000 }
  })
  const node = cluster.node(1)
  const kept = await mkdtemp(join(tmpdir(), 'hp-kept-'))
  onCleanup(() => rm(kept, { recursive: true, force: true }))
  await cp(node.dir, kept, { recursive: true })
  if (!mountFoldingDisk(node.dir)) skip('needs root, FUSE and ntfs-3g')
  onCleanup(async () => {
    await node.stop()
    releaseDisk(node.dir)
  })
  await cp(kept, node.dir, { recursive: true })
  await cluster.launchAll()
  const isNamed = (words: string) => /last copy failed.*differ by case alone/.test(words)
  await node.waitFor('the cause', (status) => status.sync === 'diverged' && warningsOf(status).some(isNamed), 120_000)
  const { seq } = await cluster.node(0).waitFor('an answer', () => true)
  await cluster.waitForSeq(seq + 5)
  expect(await node.status()).toMatchObject({ sync: 'diverged' })
  expect(node.log().some(({ msg }) => /differ by case alone.*ext4/.test(msg))).toBe(true)
  const { checks } = JSON.parse((await callCli(['doctor', node.dir, '--json'])).stdout) as DoctorReport
  const state = checks.find(({ name }) => name === 'state')
  expect(state).toMatchObject({ state: 'problem', advice: expect.stringContaining('ext4') })
  expect(isNamed(state?.found ?? '')).toBe(true)
})
