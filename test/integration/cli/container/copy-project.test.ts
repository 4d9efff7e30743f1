import { generateKeyPairSync } from 'node:crypto'
import { mkdtemp, readdir, readFile, readlink, rm, stat, writeFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { gzipSync } from 'node:zlib'
import { generateIdentity, identityToRecipient } from 'age-encryption'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createKeyPair } from '../../../../src/base/crypto/index.ts'
import { copyWithoutSecrets } from '../../../../src/cli/container/copy-project.ts'
import { formatInvitation } from '../../../../src/cli/operator/invitation-line.ts'
import { createContractDir, keyFieldsOf } from '../../../../src/config/index.ts'
import { createCipher } from '../../../../src/operator/backup/encryption.ts'
import { quickDir } from '../../../helpers/quick-dir.ts'
import { type Tree, writeTree } from '../../../helpers/trees.ts'

const keys = createKeyPair()
const USER_KEY = JSON.stringify(keyFieldsOf(keys))
const PROJECT = {
  'contract.json': JSON.stringify({ binary: 'bin/run', state: 'seed' }),
  'bin/run': '#!/bin/sh\n',
  'bin/link': '-> run',
  'bin/.next/page': '',
  'seed/licence.key': 'not a secret key',
  '.npmrc': 'registry=https://npm.example.org/\n',
  'node_modules/library/fixture.json': USER_KEY
}

async function makeProject(more: Tree) {
  const base = await mkdtemp(join(quickDir(), 'hp-image-'))
  onTestFinished(() => rm(base, { recursive: true }))
  return { from: writeTree(join(base, 'from'), { ...PROJECT, ...more }), to: join(base, 'to') }
}

describe("a project's image", () => {
  it('gets the whole project, and none of its secrets under any name', async () => {
    const identity = await generateIdentity()
    const ids = { networkId: keys.publicKey, inviter: keys.publicKey, seed: new Uint8Array(32), expiresMs: 1 }
    const { from, to } = await makeProject({
      'user.key': USER_KEY,
      'notes/alice.txt': USER_KEY,
      'key.txt': `# created today\n${identity}\n`,
      'node.pem': generateKeyPairSync('ed25519').privateKey.export({ format: 'pem', type: 'pkcs8' }).toString(),
      seckey: Buffer.from(keys.secretKey).toString('hex'),
      'mail.txt': formatInvitation({ ...ids, addresses: ['/ip4/127.0.0.1/tcp/1/ws'], isForObserver: false }),
      'node1.hpb.gpg': 'opaque',
      'mynode.backup.xz': 'opaque',
      'moved/hist/ledgers/000001.log': 'requests',
      'web/.env.local': 'TOKEN=1',
      'web/.npmrc': '//npm.example.org/:_authToken=1',
      '.git/config': '',
      '.devnet/log': ''
    })
    await createContractDir(join(from, 'nodes/first'))
    const config = await readFile(join(from, 'nodes/first/cfg/hp.cfg'))
    const cipher = await createCipher({ recipients: [await identityToRecipient(identity)], holdsKeys: false })
    await writeFile(join(from, 'monday'), [await cipher.update(config), await cipher.final()])
    await writeFile(join(from, 'old.gz'), gzipSync(config))
    await writeFile(join(from, 'bin/sample.json'), config)
    await writeFile(join(from, 'windows.json'), `\uFEFF${USER_KEY}`, 'utf16le')

    expect(await copyWithoutSecrets(from, to)).toContainEqual({ path: 'nodes/first', what: 'a node directory' })
    const files = (await readdir(to, { recursive: true, withFileTypes: true })).filter((each) => !each.isDirectory())
    expect(files.map((each) => relative(to, join(each.parentPath, each.name))).sort()).toEqual(
      Object.keys(PROJECT).sort()
    )
    expect(await readlink(join(to, 'bin/link'))).toBe('run')
    expect((await stat(join(to, 'bin/run'))).mode & 0o100).toBe(0o100)
  })

  it.each(['bin/signer.js', 'public/demo.js', 'seed/admin'])('gets a key in %s only on request', async (path) => {
    const { from, to } = await makeProject({ [path]: USER_KEY })
    await expect(copyWithoutSecrets(from, `${to}-refused`)).rejects.toThrow(`KEEP=${path}`)
    expect(await copyWithoutSecrets(from, to, [path])).toEqual([])
    expect(await readFile(join(to, path), 'utf8')).toBe(USER_KEY)
  })

  it('is not built with a packed backup in its first state', async () => {
    const { from, to } = await makeProject({ 'seed/node.hpb.xz': 'opaque' })
    await expect(copyWithoutSecrets(from, to)).rejects.toThrow('seed/node.hpb.xz holds a backup')
  })

  it('is not built from a node directory', async () => {
    const { from, to } = await makeProject({ 'cfg/hp.cfg': '{}' })
    await expect(copyWithoutSecrets(from, to)).rejects.toThrow('a node directory')
  })
})
