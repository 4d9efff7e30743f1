import fs from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair, toHex } from '../../../src/base/crypto/index.ts'
import { contractPaths, createContractDir, loadConfig } from '../../../src/config/index.ts'
import { Lifecycle } from '../../../src/engine/lifecycle/lifecycle.ts'
import { rescueKeys } from '../../../src/operator/key-rescue.ts'
import { IntegrationStore } from '../../../src/users/integrations/store.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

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

it('does not save a key whose own file a script has deleted after the start', async () => {
  const keys = createKeyPair()
  const { paths, lifecycle, findHolders, key } = await start(({ cfg, config }) => {
    const { seckey: _, ...others } = JSON.parse(fs.readFileSync(config, 'utf8'))
    fs.writeFileSync(join(cfg, 'key'), toHex(keys.secretKey))
    fs.writeFileSync(config, JSON.stringify({ ...others, pubkey: keys.publicKey, seckeyfile: 'cfg/key' }))
  })
  fs.rmSync(join(paths.cfg, 'key'))
  fs.rmSync(paths.config)
  await lifecycle.stop()
  expect(findHolders(key)).toEqual([])
})
