/** Nightly scripts that pack each backup into the node's own directory. */
import { execFileSync, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { backUp, restoreBackup } from '../../../../src/operator/backup/index.ts'
import { needs } from '../../../helpers/needs.ts'
import { type OpenNode, openNewNode } from './stopped-node.ts'

let root: string
let node: OpenNode
const at = (name: string) => join(root, name)

beforeEach(async () => {
  root = fs.mkdtempSync(join(tmpdir(), 'hp-packed-'))
  node = await openNewNode(at('node'), 300_000)
})

afterEach(async () => {
  vi.unstubAllEnvs()
  await Promise.all([node.state.close(), node.ledgers.close()])
  fs.rmSync(root, { recursive: true })
})

for (const program of ['gzip', 'xz', 'zstd', 'bzip2', 'lz4'])
  it(
    `leaves out a backup that ${program} has packed under any name, and no other packed file`,
    needs(program, spawnSync(program, ['--help']).error === undefined),
    async () => {
      const pack = (input: Buffer) => execFileSync(program, ['-1c'], { input })
      const wallet = pack(randomBytes(2000))
      fs.writeFileSync(at('node/wallet.backup'), wallet)
      const first = await backUp(node, at('first'), {})
      fs.writeFileSync(at('node/monday'), pack(fs.readFileSync(first.path)))
      const second = await backUp(node, at('second'), {})
      expect(second.bytes).toBe(first.bytes)
      expect(second.notes).toContain('it lacks monday: a backup holds no other backups or exports')
      await restoreBackup(second.path, at('restored'))
      expect(fs.readFileSync(at('restored/wallet.backup'))).toEqual(wallet)
    }
  )

it('goes by the extension of a file that it cannot look into, and names a large one that it saves', async () => {
  vi.stubEnv('PATH', root)
  for (const name of ['1.hpb.xz.gpg', 'vault.gpg']) fs.writeFileSync(at(`node/${name}`), randomBytes(300_000))
  for (const name of ['1.hpb.key', 'small.bz2']) fs.writeFileSync(at(`node/${name}`), 'BZh9')
  const { path, notes } = await backUp(node, at('backup'), {})
  expect(notes).toContainEqual(expect.stringMatching(/^private files take .* mostly vault\.gpg \([^,]*\): /))
  await restoreBackup(path, at('restored'))
  const restored = fs.readdirSync(at('restored')).filter((name) => name.includes('.'))
  expect(restored.sort()).toEqual(['1.hpb.key', 'small.bz2', 'vault.gpg'])
})
