import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair, toHex } from '../../../src/base/crypto/index.ts'
import { contractPaths, createContractDir, loadConfig } from '../../../src/config/index.ts'
import { Lifecycle } from '../../../src/engine/lifecycle/lifecycle.ts'
import { rescueKeys } from '../../../src/operator/key-rescue.ts'
import { IntegrationStore } from '../../../src/users/integrations/store.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { needs } from '../../helpers/needs.ts'

const log = pino({ level: 'silent' })

/** @param prepare changes the directory before the start */
async function start(prepare = (_paths: ReturnType<typeof contractPaths>): void => {}) {
  const paths = contractPaths(join(await makeTempDir(), 'node'))
  await createContractDir(paths.dir)
  prepare(paths)
  const config = await loadConfig(paths.dir, { checkFiles: false })
  const integrations = await IntegrationStore.open(paths.dir)
  const { integration } = await integrations.add('erp', undefined, 0)
  const lifecycle = new Lifecycle(paths.dir, log)
  onTestFinished(() => lifecycle.stop())
  rescueKeys({ config, integrations, lifecycle, log })
  const findHolders = (text: string) =>
    fs
      .readdirSync(paths.dir, { recursive: true, encoding: 'utf8' })
      .filter((name) => fs.lstatSync(join(paths.dir, name)).isFile())
      .filter((name) => fs.readFileSync(join(paths.dir, name)).includes(text))
  return { paths, lifecycle, findHolders, key: toHex(config.keys.secretKey), seed: integration.seed }
}

it("saves the keys at a stop if another node's files have replaced them", async () => {
  const [{ paths, lifecycle, findHolders, key, seed }, other] = [await start(), await start()]
  fs.cpSync(other.paths.cfg, paths.cfg, { recursive: true })
  await lifecycle.stop()
  expect(findHolders(seed)).toEqual([expect.stringMatching(/^cfg\/rescued-\d+-integrations.json$/)])
  expect(findHolders(other.key)).toEqual(['cfg/hp.cfg'])
  const copy = join(paths.dir, findHolders(key)[0] as string)
  expect(fs.statSync(copy).mode & 0o777).toBe(0o600)
  fs.renameSync(copy, paths.config)
  expect(toHex((await loadConfig(paths.dir, { checkFiles: false })).keys.secretKey)).toBe(key)
})

it('saves them without a stop, into hist/ if cfg/ is gone, and deletes the copy when the file is back', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
  onTestFinished(() => void vi.useRealTimers())
  const { paths, findHolders, key } = await start()
  fs.renameSync(paths.cfg, `${paths.dir}.cfg`)
  vi.advanceTimersByTime(60_000)
  expect(findHolders(key)).toEqual([expect.stringMatching(/^hist\/rescued-/)])
  fs.renameSync(`${paths.dir}.cfg`, paths.cfg)
  vi.advanceTimersByTime(60_000)
  expect(findHolders(key)).toEqual(['cfg/hp.cfg'])
})

it('writes nothing into the empty mount points that closed volumes leave', async () => {
  const { paths, lifecycle, findHolders, key, seed } = await start()
  for (const [index, folder] of [paths.cfg, paths.hist].entries()) {
    fs.renameSync(folder, `${paths.dir}.volume${index}`)
    fs.mkdirSync(folder)
  }
  await lifecycle.stop()
  expect([...findHolders(key), ...findHolders(seed)]).toEqual([])
})

/** Starts a node whose `seckeyfile` lies in a folder outside its directory. */
async function startWithKeyFile(base?: string) {
  const [keys, vault] = [createKeyPair(), fs.mkdtempSync(join(base ?? (await makeTempDir()), 'vault-'))]
  onTestFinished(() => fs.rmSync(vault, { recursive: true, force: true }))
  const seckeyfile = join(vault, 'key')
  const started = await start(({ config }) => {
    const { seckey: _, ...others } = JSON.parse(fs.readFileSync(config, 'utf8'))
    fs.writeFileSync(seckeyfile, toHex(keys.secretKey))
    fs.writeFileSync(config, JSON.stringify({ ...others, pubkey: keys.publicKey, seckeyfile }))
  })
  return { ...started, vault, seckeyfile }
}

it('puts a deleted key file back at the stop, and no sooner', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
  onTestFinished(() => void vi.useRealTimers())
  const { paths, lifecycle, findHolders, key, seckeyfile } = await startWithKeyFile()
  fs.rmSync(seckeyfile)
  vi.advanceTimersByTime(60_000)
  expect(fs.existsSync(seckeyfile)).toBe(false)
  await lifecycle.stop()
  expect(toHex((await loadConfig(paths.dir, { checkFiles: false })).keys.secretKey)).toBe(key)
  expect([fs.statSync(seckeyfile).mode & 0o777, findHolders(key)]).toEqual([0o600, []])
})

it('saves the key in cfg/ if its folder on the same file system is gone', async () => {
  const { lifecycle, findHolders, key, vault } = await startWithKeyFile()
  fs.rmSync(vault, { recursive: true })
  await lifecycle.stop()
  expect(findHolders(key)).toEqual([expect.stringMatching(/^cfg\/rescued-/)])
})

const HAS_OTHER_VOLUME = fs.existsSync('/dev/shm') && fs.statSync('/dev/shm').dev !== fs.statSync(tmpdir()).dev

it('writes a key of a closed volume nowhere', needs('a second file system', HAS_OTHER_VOLUME), async () => {
  const { lifecycle, findHolders, key, vault } = await startWithKeyFile('/dev/shm')
  onTestFinished(() => fs.rmSync(`${vault}.closed`, { recursive: true }))
  fs.renameSync(vault, `${vault}.closed`)
  fs.mkdirSync(vault)
  await lifecycle.stop()
  expect([...fs.readdirSync(vault), ...findHolders(key)]).toEqual([])
})
