import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { createKeyPair, toHex } from '../../../src/base/crypto/index.ts'
import { useVariables } from '../../../src/config/index.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { BIN } from '../../unit/cli/run-cli.ts'

/** The command takes the variables out of the environment, and keeps them for a process that other tests share. */
function callWith<T>(variables: Record<string, string>, args: string[]): Promise<T> {
  Object.assign(process.env, variables)
  return callJson<T>(args).finally(() => useVariables({}))
}

it('runs, lists, backs up and restores a node whose settings and key come from the environment', async () => {
  const root = await mkdtemp(join(tmpdir(), 'hp-environment-'))
  onTestFinished(() => rm(root, { recursive: true, force: true }))
  const at = (name: string) => join(root, name)
  const readConfig = async (name: string) => JSON.parse(await readFile(at(`${name}/cfg/hp.cfg`), 'utf8'))
  const { publicKey, secretKey } = createKeyPair()
  const seckey = toHex(secretKey)
  await writeFile(at('key'), `${seckey}\n`, { mode: 0o440 })
  await writeFile(at('contract'), '#!/bin/sh\nenv > state/seen\n', { mode: 0o755 })
  const key = { HP_P2P_CFG_SECKEYFILE: at('key') }
  await callWith(key, ['new', at('node'), '--binary', at('contract')])
  const written = await readConfig('node')
  expect(written.pubkey).toBe(publicKey)
  expect(written).not.toHaveProperty('seckey')

  const env = {
    ...process.env,
    HP_P2P_PORT: 'tcp://10.0.0.1:8080',
    HP_P2P_CFG_SECKEY: seckey,
    HP_P2P_CFG_IP: '127.0.0.1',
    HP_P2P_CFG_UPNP: 'off',
    HP_P2P_CFG_PEERPORT: String(await findFreePort()),
    HP_P2P_CFG_PUBPORT: '0',
    HP_P2P_CFG_RESTRICT: 'true',
    HP_P2P_CFG_SANDBOX: 'off'
  }
  const node = spawn(process.execPath, [BIN, 'run', at('node')], { env, stdio: 'ignore' })
  const exited = once(node, 'exit')
  try {
    const status = () => adminRequest(at('node'), '/v1/status').catch(() => null)
    await waitUntil('ledgers', async () => ((await status())?.seq ?? 0) > 1)
    const listed = await callJson(['config', 'ls', at('node')])
    expect(listed).toMatchObject({
      local: { restrict: true, pubport: null },
      sources: { restrict: 'HP_P2P_CFG_RESTRICT', seckey: 'HP_P2P_CFG_SECKEY', peers: 'hp.cfg', history: 'default' }
    })
    expect((await callCli(['config', 'ls', at('node')])).stdout).toMatch(
      /^restrict +true +false +HP_P2P_CFG_RESTRICT$/m
    )
    expect((await callCli(['config', 'set', at('node'), 'restrict', 'false'])).stderr).toMatch('HP_P2P_CFG_RESTRICT')
    await callJson(['backup', at('node'), at('whole')])
    await callJson(['backup', at('node'), at('keyless'), '--no-keys'])
    node.kill('SIGTERM')
    await exited
    const seen = await readFile(at('node/state/seen'), 'utf8')
    expect(seen).not.toMatch('HP_P2P_CFG')
    const log = await readFile(at('node/log/node.log'), 'utf8')
    expect(log).toMatch('HP_P2P_CFG_SECKEY')
    expect(log + JSON.stringify(listed)).not.toMatch(seckey.slice(0, 16))
  } finally {
    node.kill('SIGKILL')
  }
  expect(await readConfig('node')).toEqual(written)
  const { HP_P2P_CFG_IP: _, ...withoutIp } = env
  const restart = spawnSync(process.execPath, [BIN, 'run', at('node')], { env: withoutIp, timeout: 60_000 })
  expect([restart.status, String(restart.stderr)]).toEqual([
    1,
    expect.stringContaining('lacks HP_P2P_CFG_IP=127.0.0.1,')
  ])

  const { stdout } = await callCli(['restore', at('whole'), at('bare')])
  // It is the only validator, so `run` alone would close no ledger.
  expect(stdout.trim().split('\n').at(-1)).toContain(`first run: hp-p2p forget-votes ${at('bare')}`)
  expect(await readConfig('bare')).toMatchObject({ pubkey: publicKey, seckey, restrict: 'true' })
  expect(await callJson(['restore', at('keyless'), at('other')])).toMatchObject({ isNewKey: true })
  for (const name of ['whole', 'keyless']) {
    const report = await callWith(key, ['restore', at(name), at(`${name}-node`)])
    expect(report).toMatchObject({ publicKey, isNewKey: false })
    expect(JSON.stringify(report).includes('no private files')).toBe(name === 'keyless')
    expect(await readConfig(`${name}-node`)).not.toHaveProperty('seckey')
  }
})
