import { chmodSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { WIRE } from '../../../../src/base/model/wire.ts'
import { contractPaths } from '../../../../src/config/index.ts'
import { ORIGINAL_PROGRAM } from '../../../../src/consensus/approvals.ts'
import { ProgramStore } from '../../../../src/governance/deploy/store.ts'
import { manifestHash } from '../../../../src/governance/programs/manifest.ts'
import { prepareApproval } from '../../../../src/operator/deploys.ts'
import type { NodeView } from '../../../../src/operator/node-view.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'

// Root passes every check of permissions, so the owner's bits are applied here.
vi.mock('node:fs/promises', async (original) => {
  const fs = await original<typeof import('node:fs/promises')>()
  const access = async (path: string, wanted = 0) => {
    if ((((await fs.stat(path)).mode >> 6) & wanted) !== wanted) throw new Error(`EACCES: ${path}`)
  }
  return { ...fs, access }
})

const manifest = { binary: 'sh', args: [], files: [] }
const hash = manifestHash(manifest)

async function createValidator() {
  const dir = await makeTempDir()
  mkdirSync(join(dir, 'bin', 'lib'), { recursive: true })
  writeFileSync(join(dir, 'bin', 'lib', 'file'), '')
  const store = new ProgramStore(dir)
  await store.add(manifest, async () => {})
  const programs = {
    store,
    fetcher: { program: async () => manifest },
    settingsOr: () => []
  }
  const node = {
    config: { dir, contract: { binary: '/bin/sh' } },
    chain: { agreed: { wireVersion: WIRE.newest, execTimeoutMs: 30_000 } },
    programs
  } as unknown as NodeView
  return { dir, store, node }
}

it.each([
  ['bin', 0o555],
  ['bin/lib', 0o555],
  ['bin/lib/file', 0o200]
])('approves no program while %s is closed to the node', async (name, mode) => {
  const { dir, node } = await createValidator()
  await prepareApproval(node, hash)
  chmodSync(join(dir, name), mode)
  const approval = prepareApproval(node, hash).finally(() => chmodSync(join(dir, name), 0o755))
  await expect(approval).rejects.toThrow(`cannot replace its bin/ (EACCES: ${join(dir, name)})`)
})

it('approves no program until the network has left an older release’s rules', async () => {
  const { node } = await createValidator()
  node.chain.agreed.wireVersion = WIRE.oldestPeer - 1
  await expect(prepareApproval(node, hash)).rejects.toThrow(/moving to wire version 10.*try again/)
})

it('does not approve going back to an original that is gone', async () => {
  const { dir, store, node } = await createValidator()
  await store.install(hash, manifest)
  await prepareApproval(node, ORIGINAL_PROGRAM)
  rmSync(contractPaths(dir).originalProgram, { recursive: true })
  await expect(prepareApproval(node, ORIGINAL_PROGRAM)).rejects.toThrow(/original program is gone/)
})

it.each([
  { binary: 'python3.99', args: [] },
  { binary: 'node', args: ['bin/hp-adapter.mjs', 'http', 'nodepython=true', '--', 'python3.99'] }
])('approves no program whose Python it lacks, under $binary', async (command) => {
  const { node } = await createValidator()
  vi.spyOn(node.programs.fetcher, 'program').mockResolvedValue({ ...command, files: [] })
  await expect(prepareApproval(node, hash)).rejects.toThrow("Python 3.99 is not on the node's PATH")
})
