import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { agreedKeysOf, createContractDir, loadConfig } from '../../../src/config/index.ts'
import { applyPatch, lowerLimits, patchOf } from '../../../src/contract/hotpocket/patch.ts'
import { DEFAULT_LIMITS } from '../../../src/contract/index.ts'
import { keyOf, makeDir } from './helpers.ts'
import { AGREED } from './hotpocket-helpers.ts'

const MIB = 1024 * 1024
const apply = (content: unknown) => applyPatch(AGREED, content).config

describe('patch.cfg', () => {
  it.each([
    ['follows', { wireVersion: 6, minRoundtimeMs: 1000 }, [200, 200], [5000, 5000]],
    ['stays beside release 0.2', { wireVersion: 5, minRoundtimeMs: 1000 }, [1000, 1000], [1000, 5000]],
    ['stays where the pace is not steady', { wireVersion: 6, minRoundtimeMs: 500 }, [500, 500], [500, 5000]]
  ])('changes the round time, and minroundtime %s', (_, inForce, ...expected) => {
    const configs = [200, 5000].map((roundtime) => applyPatch({ ...AGREED, ...inForce }, { consensus: { roundtime } }))
    expect(configs.map(({ config }) => [config.minRoundtimeMs, config.roundtimeMs])).toEqual(expected)
  })

  it('that is written back changes nothing, also where an operator has turned the party line off', () => {
    const agreed = { ...AGREED, nplBytes: 0 }
    expect(applyPatch(agreed, { ...patchOf(agreed), unknown: 1 }).config).toBe(agreed)
  })

  it('gives one config for one meaning', () => {
    const [a, b] = [createKeyPair(), createKeyPair()].map(({ publicKey }) => `ed${publicKey}`) as [string, string]
    const first = apply({ unl: [a, b], environment: { X: '1', Y: '2' }, bin_args: 'a b' })
    expect(apply({ bin_args: ' a  b', environment: { Y: '2', X: '1' }, unl: [b.toUpperCase(), a, b] })).toEqual(first)
    expect(patchOf(first).unl).toEqual([a, b].sort())
  })

  it('shows the nearest safe values', () => {
    const asked = {
      max_input_ledger_offset: 0,
      consensus: { threshold: 66, roundtime: 1 },
      round_limits: { user_output_bytes: 0, npl_output_bytes: 1e20, exec_timeout: 0, proc_mem_bytes: 5 }
    }
    const { config, notes } = applyPatch({ ...AGREED, threshold: 80, minRoundtimeMs: 50 }, asked)
    expect(patchOf(config)).toMatchObject({
      max_input_ledger_offset: 64,
      consensus: { threshold: 67, roundtime: 50 },
      round_limits: {
        user_output_bytes: 32 * MIB,
        npl_output_bytes: 64 * MIB,
        exec_timeout: 3_600_000,
        proc_mem_bytes: MIB
      }
    })
    expect(notes).toHaveLength(7)
  })

  it('lowers the limits of a node, and never raises them', () => {
    const agreed = apply({ round_limits: { proc_cpu_seconds: 2, proc_mem_bytes: 2 ** 40 } })
    expect(lowerLimits(DEFAULT_LIMITS, agreed)).toEqual({ ...DEFAULT_LIMITS, cpuSeconds: 2 })
  })

  it.each([
    ['the content must be a JSON object', null],
    ['unl must be 1 to 128 keys', { unl: [] }],
    ['unl must be an array of keys', { unl: [keyOf(5)] }],
    ["is no node's public key", { unl: [`ed${keyOf(0)}`] }],
    ['consensus.roundtime must be a whole number', { consensus: { roundtime: -1 } }],
    ['consensus.threshold must be a whole number', { consensus: { threshold: '80' } }],
    ['npl.mode must be', { npl: { mode: 'open' } }],
    ['version must be one line', { version: '\u001b[2J' }],
    ['bin_path must be a path without', { bin_path: 'A=b' }],
    ['bin_args must be one line', { bin_args: 'a\0b' }],
    ['environment must be', { environment: { A: 'b\0C=d' } }],
    ['exceed 32768 bytes', { environment: { A: 'x'.repeat(32_768) } }]
  ])('is refused: %s', (why, content) => {
    expect(() => apply(content)).toThrow(why)
  })
})

describe('the first patch in hp.cfg', () => {
  async function load(extra: Record<string, unknown>) {
    const dir = join(makeDir(), 'node')
    await createContractDir(dir, { binary: '/usr/bin/node', extra: { interface: 'hotpocket', ...extra } })
    return (await loadConfig(dir)).consensus
  }

  it('is written for a joining node as it was read', async () => {
    const first = await load({
      binargs: 'index.js a',
      roundtime: 500,
      patch: { version: '3', npl: { mode: 'public' } }
    })
    expect(patchOf(first)).toMatchObject({ version: '3', bin_args: 'index.js a', consensus: { roundtime: 500 } })
    expect(await load({ unl: first.unl, ...agreedKeysOf(first) })).toEqual(first)
  })

  it.each([
    ['did you mean "version"', { patch: { verison: '2' } }],
    ['set "roundtime"', { patch: { consensus: { roundtime: 5 } } }],
    ['version must be', { patch: { version: 2 } }],
    ['one with a space', { binargs: ['a b'] }],
    ['state/contract does not exist', { binary: 'contract' }],
    ['patch needs "interface"', { interface: 'fdlist', patch: { version: '2' } }]
  ])('names a mistake: %s', async (why, extra) => {
    await expect(load(extra)).rejects.toThrow(why)
  })
})
