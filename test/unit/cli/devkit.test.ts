import fs from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { acquireNodeLock } from '../../../src/base/system/directory-lock.ts'
import { ContractOutput } from '../../../src/cli/devnet/contract-output.ts'
import { devkitPorts } from '../../../src/cli/devnet/devkit.ts'
import { type NetworkOptions, openNetwork } from '../../../src/cli/devnet/network.ts'
import { userUrls } from '../../../src/cli/devnet/ports.ts'
import { loadConfig } from '../../../src/config/index.ts'
import { patchOf } from '../../../src/contract/hotpocket/patch.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { findFreeRow } from '../../helpers/ports.ts'

const OVERRIDE = 'dist/hp.cfg.override'

async function project(files: Record<string, string | Buffer> = {}) {
  const base = await makeTempDir()
  const at = (path: string) => join(base, path)
  const append = (path: string, content: string | Buffer) => {
    fs.mkdirSync(dirname(at(path)), { recursive: true })
    fs.appendFileSync(at(path), content)
  }
  for (const [path, content] of Object.entries({ 'dist/index.js': '', ...files })) append(path, content)
  const options = { dir: at('net'), nodes: 2, contract: at('dist/'), basePort: await findFreeRow(4) }
  const open = (more: Partial<NetworkOptions> = {}) => openNetwork({ ...options, interface: 'hotpocket', ...more })
  return { at, append, open, list: (path: string) => fs.readdirSync(at(path)).sort() }
}

describe('a folder for hpdevkit', () => {
  it('gives the state, the private files and the config', async () => {
    const override = {
      contract: { environment: { A: 'b' }, consensus: { threshold: 50 }, unl: ['ed00'], bin_arg: '' },
      user: { concurrent_read_requests: 7 },
      'hp-p2p': { minroundtime: 500 }
    }
    const text = `\uFEFF${JSON.stringify(override, null, 2).replaceAll('\n', '\r\n')}`
    const { at, open, list } = await project({ [OVERRIDE]: text, 'dist/disparate/2/own.key': '' })
    fs.symlinkSync('index.js', at('dist/link'))
    const { note, basePort } = await open({ interface: undefined })
    expect(note).toMatch(/threshold is 67 instead of 50.*\n.*without effect here: contract.unl, contract.bin_arg$/)
    expect(list('net/node2/state')).toEqual(['index.js', 'link'])
    expect(fs.readlinkSync(at('net/node2/state/link'))).toBe('index.js')
    expect(['net/node1', 'net/node2'].map((dir) => list(dir).includes('own.key'))).toEqual([false, true])
    const config = await loadConfig(at('net/node2'))
    expect(config).toMatchObject({
      users: { hpPort: basePort + 1 },
      reads: { concurrency: 7 },
      contract: { getsKey: true },
      consensus: { interface: 'hotpocket', minRoundtimeMs: 500, roundtimeMs: 2000 }
    })
    expect(patchOf(config.consensus)).toMatchObject({ bin_args: 'index.js', environment: { A: 'b' } })
  })

  it.each([
    [{ [OVERRIDE]: '{,}' }, /hp.cfg.override: .*not JSON: line 1/],
    [{ [OVERRIDE]: Buffer.from('{}', 'utf16le') }, /UTF-16/],
    [{ [OVERRIDE]: '{"contract":{"consensus":{"roundtime":"fast"}}}' }, /hp.cfg.override: .*roundtime/],
    [{ [OVERRIDE]: '{"contract":{"bin_args":"main.js"}}' }, /has no main.js: build/],
    [{ [OVERRIDE]: '{"contract":{"bin_path":"missing"}}' }, /missing/],
    [{ [OVERRIDE]: '{"hp-p2p":{"unl":[]}}' }, /set by the devnet/],
    [{ 'dist/disparate/1/cfg/hp.cfg': '' }, /disparate\/1\/cfg itself: rename it/]
  ])('is refused with the cause: %#', async (files, words) => {
    const { open, list } = await project(files)
    await expect(open()).rejects.toThrow(words)
    expect(list('net')).toEqual([])
  })

  it('may not hold the network, whose keys would become state', async () => {
    const { at, open } = await project()
    await expect(open({ dir: at('dist/net') })).rejects.toThrow('choose a directory outside')
  })

  it('replaces the state only when it is named, usable, and no node runs', async () => {
    const { at, append, open, list } = await project()
    await open()
    const { keys, contractId } = await loadConfig(at('net/node1'))
    append('net/node1/state/data', '')
    await open({ contract: undefined, interface: undefined })
    const lock = await acquireNodeLock(at('net/node2'))
    await expect(open()).rejects.toMatchObject({ code: 'already-running' })
    await lock.release()
    append('dist/disparate/2/log', '')
    await expect(open()).rejects.toThrow('rename it')
    expect(list('net/node1/state')).toEqual(['data', 'index.js'])
    fs.rmSync(at('dist/disparate/2/log'))
    await open()
    expect([list('net'), list('net/node1/state')]).toEqual([['devnet.json', 'node1', 'node2'], ['index.js']])
    expect(await loadConfig(at('net/node1'))).toMatchObject({ keys, contractId })
  })

  it('makes a real node, but cannot take its key or its sandbox', async () => {
    const override = { contract: { id: 'kept' }, 'hp-p2p': { sandbox: 'off', contractkey: true, minroundtime: 500 } }
    const { at, list } = await project({ [OVERRIDE]: JSON.stringify(override) })
    expect(await callCli(['new', at('node'), '--hotpocket', at('dist')])).toMatchObject({ code: 0 })
    const { contract, ...config } = await loadConfig(at('node'))
    expect(config).toMatchObject({ contractId: 'kept', consensus: { interface: 'hotpocket', minRoundtimeMs: 500 } })
    expect([contract.getsKey, contract.sandbox.mode, contract.sandbox.network]).toEqual([undefined, 'on', 'none'])
    expect(list('node/state')).toEqual(['index.js'])
  })

  it.each([
    [{}, 'private'],
    [{ contract: { consensus: { roundtime: 5000 } } }, 'private'],
    [{ contract: { consensus: { mode: 'public' } } }, 'public']
  ])("shows a real network's inputs and outputs to all users only if told so: %j", async (override, mode) => {
    const { at } = await project({ [OVERRIDE]: JSON.stringify(override) })
    expect(await callCli(['new', at('node'), '--hotpocket', at('dist')])).toMatchObject({ code: 0 })
    expect(patchOf((await loadConfig(at('node'))).consensus).consensus.mode).toBe(mode)
  })

  it.each([
    [{}, 2000, 2000],
    [{ contract: { consensus: { roundtime: 5000 } } }, 5000, 5000],
    [{ 'hp-p2p': { roundtime: 300 } }, 300, 300],
    [{ 'hp-p2p': { minroundtime: 0 } }, 0, 2000]
  ])(
    "founds a network at HotPocket's pace, unless told otherwise: %j",
    async (override, minRoundtimeMs, roundtimeMs) => {
      const { at } = await project({ [OVERRIDE]: JSON.stringify(override) })
      expect(await callCli(['new', at('node'), '--hotpocket', at('dist')])).toMatchObject({ code: 0 })
      expect((await loadConfig(at('node'))).consensus).toMatchObject({ minRoundtimeMs, roundtimeMs, wireVersion: 11 })
    }
  )

  it('gets the ports of hpdevkit', () => {
    onTestFinished(() => void vi.unstubAllEnvs())
    expect(devkitPorts(undefined)).toEqual({ nodes: 3, basePort: 8081, peerBasePort: 22_861 })
    vi.stubEnv('HP_CLUSTER_SIZE', '2').stubEnv('HP_USER_PORT_BEGIN', '9001')
    expect(userUrls(devkitPorts(undefined), 'wss')).toEqual(['wss://127.0.0.1:9001', 'wss://127.0.0.1:9002'])
    vi.stubEnv('HP_CLUSTER_SIZE', 'two')
    expect(() => devkitPorts(undefined)).toThrow('HP_CLUSTER_SIZE')
  })
})

it('shows new output of contracts by node, through a rotation, escaped and bounded', async () => {
  const log = 'node1/log/contract.stdout.log'
  const { at, append } = await project({ [log]: 'of an earlier run\n' })
  const lines: string[] = []
  const output = new ContractOutput([at('node1'), at('node2')], (line) => lines.push(line))
  append(log, '\x1b[1;31mone\x1b[0m\x1b[2J\r\nno end')
  fs.renameSync(at(log), at(`${log}.1`))
  append(log, 'two\n')
  append('node2/log/reads/1/contract.stderr.log', 'flooded\n'.repeat(100_000))
  output.stop()
  expect(lines.slice(0, 3)).toEqual(['node1 | one\\x1b[2J', 'node1 | no end', 'node1 | two'])
  expect(lines[3]).toMatch(/^node2 read \| \[734464 bytes are only in /)
  expect(lines).toHaveLength(4 + 8192)
})
