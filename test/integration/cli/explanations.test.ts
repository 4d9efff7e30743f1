import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { recordFailure } from '../../../src/cli/operator/last-failure.ts'
import { loadConfig } from '../../../src/config/index.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { callCli } from '../../unit/cli/run-cli.ts'

vi.setConfig({ testTimeout: 300_000 })
// These checks time the disk.
vi.mock('../../../src/operator/diagnosis/machine.ts', () => ({
  examineMachine: () => [],
  examineDiskSpeed: async () => ({ name: 'disk', state: 'ok', found: '', advice: null })
}))

let base: string

beforeEach(async () => {
  base = await mkdtemp(join(tmpdir(), 'hp-explain-'))
})
afterEach(async () => {
  vi.unstubAllEnvs()
  await rm(base, { recursive: true, force: true })
})

async function makeNode(): Promise<string> {
  const dir = join(base, 'node')
  await callCli(['new', dir, '--pubport', `${await findFreePort()}`, '--peerport', `${await findFreePort()}`])
  await writeFile(join(dir, 'bin/contract'), '#!/bin/sh\n', { mode: 0o755 })
  return dir
}

it('doctor opens with the last failure, passes, and does not vouch for the sandbox of a stopped node', async () => {
  const dir = await makeNode()
  await recordFailure(dir, new Error('HP_P2P_CFG_PUBPORT must be a port'))
  const { code, out } = await callCli(['doctor', dir])
  expect([code, out]).toEqual([0, expect.stringMatching(/^warning +last run .*HP_P2P_CFG_PUBPORT.*\[cannot-start\]/)])
  expect(out).toMatch(/^ok +sandbox .*this command's environment|\[no-sandbox\]/m)
})

it.each(['0.9.0', '0.3.0'])('doctor names a broken bwrap %s', NEEDS_LINUX, async (version) => {
  const dir = await makeNode()
  const bwrap = join(base, 'bwrap')
  await writeFile(bwrap, `#!/bin/sh\n[ "$1" = --version ] && echo bubblewrap ${version}\n`, { mode: 0o755 })
  vi.stubEnv('PATH', `${base}:${process.env.PATH}`)
  const { out } = await callCli(['doctor', dir])
  expect(out.split('\n').find((line) => line.includes('[no-sandbox]'))).toContain(bwrap)
})

it.each([
  [[], 'closed'],
  [['--closed'], 'closed'],
  [['--open'], 'open']
])('new %j makes a network that is %s, and says so', async (flags, kind) => {
  const made = join(base, `kind${flags}`)
  expect((await callCli(['new', made, ...flags])).out).toContain(`The network is ${kind}: `)
  expect((await loadConfig(made, { checkFiles: false })).network.restrict).toBe(kind === 'closed')
})

it('client suggests ws:// for a port without TLS', async () => {
  const server = createServer().listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const url = `wss://127.0.0.1:${(server.address() as AddressInfo).port}`
  const { code, err } = await callCli(['client', url, '--send', 'x'])
  expect([code, err]).toEqual([3, expect.stringMatching(/try ws:\/\/ instead: is a node running there/)])
  expect(err).not.toContain('EPROTO')
})
