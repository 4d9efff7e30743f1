/** Root's rotation believes neither the node's hp.cfg nor its report, because the node's owner writes both. */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readdir, symlink, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import type { Send } from '../../../src/base/util/send.ts'
import { rotateAsRoot } from '../../../src/cli/sudo/backup-folder.ts'
import { createContractDir } from '../../../src/config/index.ts'
import type { BackupResult } from '../../../src/operator/admin-api/index.ts'
import { tagOf } from '../../../src/operator/backup/names.ts'
import { holdsKey, isWhole } from '../../../src/operator/backup/rotation.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

const owner = vi.hoisted(() => ({ uid: 0, gid: 0 }))
// root.test.ts changes the user for real.
vi.mock('../../../src/base/system/credentials.ts', async (original) => ({
  ...(await original<object>()),
  currentUser: () => owner,
  asUser: (_: unknown, work: () => unknown) => work()
}))

async function setUp() {
  const [dir, folder, keys] = [join(await makeTempDir(), 'node'), await makeTempDir(), createKeyPair()]
  await createContractDir(dir, { keys })
  const backUp = async (uid: number, keep: number, bytes = 4, awaitedBefore?: number) => {
    owner.uid = uid
    const first = awaitedBefore ?? 1
    const write = async (send: Send): Promise<BackupResult> => {
      const data = `\n-> hp-p2p-ledgers ${first}to600\n`
      await send(Buffer.from(data))
      const sha256 = createHash('sha256').update(data).digest('hex')
      const ledgers = { ranges: [{ first, last: 600 }], prunedBefore: 1, lacksOutputs: false }
      return { path: '-', bytes, sha256, awaitedBefore, ledgers, notes: [] as string[] } as BackupResult
    }
    return basename((await rotateAsRoot(dir, { folder, keep, holdsKeys: true, write })).path)
  }
  return { dir, folder, tag: tagOf(keys.publicKey), backUp }
}

it('deletes no backup of another user, although hp.cfg names the same key', async () => {
  const { folder, tag, backUp } = await setUp()
  const ofRoot = [`20200101T000000Z-${tag}.hpb`, `20200102T000000Z-${tag}.hpb.1.part`, '20200103T000000Z.hpb']
  for (const name of ofRoot) await writeFile(join(folder, name), '')
  const ofOther = await backUp(1001, 1)
  await backUp(1002, 1)
  const newest = await backUp(1002, 1)
  expect((await readdir(folder)).sort()).toEqual([...ofRoot, ofOther, newest])
})

it('frees no space for a size that the node only claims', async () => {
  const { folder, backUp } = await setUp()
  const names = [await backUp(1001, 14), await backUp(1001, 14, 2 ** 52)]
  expect((await readdir(folder)).sort()).toEqual(names)
})

it('marks a backup that turns out to lack old ledgers, and keeps the one that has them', async () => {
  const { folder, backUp } = await setUp()
  const names = [await backUp(1001, 1), await backUp(1001, 1, 4, 500)]
  expect(names[1]).toContain('-from-500.')
  expect((await readdir(folder)).sort()).toEqual(names)
})

it.each(['.hpb', '.0123456789abcdef.hpb.age'])('reads no link or pipe that has replaced a %s file', async (ending) => {
  const folder = await makeTempDir()
  const [link, pipe] = [join(folder, `link${ending}`), join(folder, `pipe${ending}`)]
  await writeFile(join(folder, 'target'), '"keys":true')
  await symlink('target', link)
  execFileSync('mkfifo', [pipe])
  for (const path of [link, pipe]) {
    await expect(isWhole(path, undefined)).rejects.toThrow(path)
    if (ending === '.hpb') await expect(holdsKey(path)).rejects.toThrow(path)
  }
})
