import { join } from 'node:path'
import { expect, it } from 'vitest'
import {
  configHashOf,
  decodeConsensusConfig,
  encodeConsensusConfig,
  encodePublicConfig
} from '../../../../src/base/codec/index.ts'
import type { ConsensusConfig } from '../../../../src/base/model/index.ts'
import { checkReceipt } from '../../../../src/client/receipts/verify.ts'
import { type CreateOptions, createContractDir, loadConfig } from '../../../../src/config/index.ts'
import { applyPatch } from '../../../../src/contract/hotpocket/patch.ts'
import { makeDir } from '../../contract/helpers.ts'
import { SIGNERS, USERS } from '../../storage/ledger/chain.ts'
import { configOf, PaperNetwork } from './rig.ts'

const { unl } = configOf(SIGNERS.slice(0, 4))

async function found(options: CreateOptions = {}): Promise<ConsensusConfig> {
  const dir = join(makeDir(), 'node')
  const extra = { interface: 'hotpocket', patch: { environment: { API_KEY: 'secret-1' } }, ...options.extra }
  await createContractDir(dir, { ...options, binary: '/usr/bin/node', extra })
  return (await loadConfig(dir, { checkFiles: false })).consensus
}

/** Everything that a user can decode from a receipt. */
function textOf(value: unknown): string {
  if (typeof value === 'string') return Buffer.from(value, 'base64').toString('latin1')
  return typeof value === 'object' && value !== null ? Object.values(value).map(textOf).join() : ''
}

it('a receipt of a new HotPocket network verifies, and shows neither an environment nor the salt', async () => {
  const network = new PaperNetwork({ ...(await found()), unl })
  const change = (patch: object) => network.close({ config: applyPatch(network.config, patch).config })
  change({ environment: { API_KEY: 'secret-2' }, consensus: { threshold: 90 } })
  change({ environment: { API_KEY: 'secret-3' } })
  const receipt = await network.receiptOf(USERS[0] as string, 'hello')
  expect(receipt.ledger).toMatchObject({ milestones: [{}], config: expect.any(String) })
  expect(checkReceipt(receipt, { network: network.firstId }).request).toBe('hello')
  expect(textOf(receipt)).not.toMatch(new RegExp(`API_KEY|secret-|${network.config.patchSalt}`))
})

it('the public form binds the patch, and cannot pass for the config', async () => {
  const config = await found()
  expect(decodeConsensusConfig(encodeConsensusConfig(config))).toEqual(config)
  const others = [applyPatch(config, { version: '2' }).config, decodeConsensusConfig(encodePublicConfig(config))]
  for (const other of others) expect(configHashOf(other)).not.toBe(configHashOf(config))
})

it('a lone founder draws the salt, and several founders arrive at one config', async () => {
  expect((await found()).patchSalt).not.toBe((await found()).patchSalt)
  const shared = await found({ unl, extra: { patchsalt: 'shared' } })
  expect(await found({ unl, extra: { patchsalt: 'shared' } })).toEqual(shared)
  expect(Buffer.from(encodePublicConfig(shared)).includes('API_KEY')).toBe(false)
})

it('several founders need a secret salt for an environment', async () => {
  await expect(found({ unl })).rejects.toThrow('set "patchsalt"')
  expect(await found({ unl, extra: { patch: {} } })).toEqual(await found({ unl, extra: { patch: {} } }))
})

it('a network that was founded before wire version 11 keeps its hashes', async () => {
  const config = await found({ unl, extra: { wireversion: 10 } })
  expect(encodePublicConfig(config)).toEqual(encodeConsensusConfig(config))
})
