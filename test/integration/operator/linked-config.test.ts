/** What a command does with an hp.cfg that links to a place where the node's user may write little or nothing. */
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isMainThread } from 'node:worker_threads'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { createContractDir, keyFieldsOf, loadConfig, replaceKey, writeConfig } from '../../../src/config/index.ts'
import { needs } from '../../helpers/needs.ts'

/** Any user but root, for whom permissions mean nothing. */
const NOBODY = 65_534
const isRoot = process.getuid?.() === 0

async function makeLinked(mode: number, hasKeyFile = false) {
  if (isRoot) process.seteuid?.(NOBODY)
  const box = fs.mkdtempSync(join(tmpdir(), 'hp-linked-'))
  const [dir, etc, seckeyfile] = [join(box, 'node'), join(box, 'etc'), join(box, 'key')]
  const [link, target] = [join(dir, 'cfg/hp.cfg'), join(etc, 'hp.cfg')]
  fs.mkdirSync(etc)
  onTestFinished(() => {
    if (isRoot) process.seteuid?.(0)
    fs.chmodSync(etc, 0o700)
    fs.rmSync(box, { recursive: true })
  })
  await createContractDir(dir)
  const { seckey, ...others } = JSON.parse(fs.readFileSync(link, 'utf8'))
  fs.writeFileSync(seckeyfile, seckey)
  const value = hasKeyFile ? { ...others, seckeyfile } : { ...others, seckey }
  fs.writeFileSync(target, JSON.stringify(value), { mode })
  fs.rmSync(link)
  fs.symlinkSync(target, link)
  fs.chmodSync(etc, 0o500)
  const read = (path: string) => JSON.parse(fs.readFileSync(path, 'utf8'))
  return { dir, link, target, value, seckeyfile, read, listCfg: () => fs.readdirSync(join(dir, 'cfg')) }
}

const canChange = needs('the main thread, where root can become another user', !isRoot || isMainThread)

describe('an hp.cfg in a read-only folder', canChange, () => {
  it('is edited in place, whether it grows or shrinks', async () => {
    const { dir, target, value, read, listCfg } = await makeLinked(0o600)
    for (const edited of [{ ...value, name: 'head-office' }, value]) {
      await writeConfig(dir, edited)
      expect(read(target)).toEqual(edited)
    }
    expect(listCfg()).toEqual(['hp.cfg'])
  })

  it('is not edited if it is read-only too and holds the key, which stays there', async () => {
    const { dir, value, listCfg } = await makeLinked(0o400)
    await expect(writeConfig(dir, { ...value, name: 'south' })).rejects.toThrow(/is a link to .*EACCES/)
    await expect(replaceKey(dir)).rejects.toThrow(/is a link to .*EACCES/)
    expect(listCfg()).toEqual(['hp.cfg'])
  })

  it('gets an edited copy in cfg/ if it is read-only and holds no key', async () => {
    const { dir, link, target, value, read } = await makeLinked(0o400, true)
    await writeConfig(dir, { ...value, name: 'south' })
    expect([read(link).name, fs.readlinkSync(link), read(target)]).toEqual(['south', 'hp-edited.cfg', value])
  })

  it('takes a new key from its key file', async () => {
    const { dir, seckeyfile } = await makeLinked(0o400, true)
    const keys = createKeyPair()
    fs.writeFileSync(seckeyfile, keyFieldsOf(keys).seckey!)
    await replaceKey(dir)
    expect((await loadConfig(dir, { checkFiles: false })).keys.publicKey).toBe(keys.publicKey)
  })
})
