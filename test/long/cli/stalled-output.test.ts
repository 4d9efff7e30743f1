import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { readNodePid } from '../../../src/base/system/directory-lock.ts'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { createContractDir } from '../../../src/config/index.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { NEEDS_PYTHON, TRUE } from '../../helpers/needs.ts'
import { findFreePort, findFreeRow } from '../../helpers/ports.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { BIN } from '../../unit/cli/run-cli.ts'

async function start(kind: string, ...words: string[]) {
  const script = join(PACKAGE_DIR, 'test/fixtures/stalled-reader.py')
  const reader = spawn('python3', [script, kind, process.execPath, BIN, ...words])
  const ended = once(reader, 'close').then(([code]) => code)
  let printed = ''
  reader.stdout.on('data', (data) => (printed += data))
  const shows = (text: string) => waitUntil(text, () => printed.includes(text), { describe: () => printed })
  await shows('\n')
  const pid = Number.parseInt(printed, 10)
  onTestFinished(async () => {
    if (reader.exitCode === null) process.kill(pid, 'SIGKILL')
    await ended
  })
  const order = async (letter: string) => {
    reader.stdin.write(letter)
    await once(reader.stderr, 'data')
  }
  return { pid, ended, shows, stall: () => order('s'), resume: () => order('r') }
}

async function makeNode(): Promise<string> {
  const dir = join(await makeTempDir(), 'node')
  const [peerport, pubport] = [await findFreePort(), await findFreePort()]
  await createContractDir(dir, {
    binary: TRUE,
    peerport,
    pubport,
    extra: { ip: '127.0.0.1', upnp: 'off', mdns: false, restrict: false }
  })
  return dir
}

async function logSomething(dir: string, signal = 'SIGUSR2'): Promise<void> {
  process.kill((await readNodePid(dir))!, signal)
  await waitUntil(signal, () => readFileSync(join(dir, 'log/node.log'), 'utf8').includes(signal))
  await adminRequest(dir, '/v1/status')
}

describe('with a stalled reader', NEEDS_PYTHON, () => {
  it.each(['terminal', 'pipe', 'socket'])('on a %s, a node answers, loses no line, and stops', async (kind) => {
    const dir = await makeNode()
    const node = await start(kind, 'run', dir)
    await node.shows('the node runs')
    await node.stall()
    await logSomething(dir)
    await node.resume()
    await node.shows('continuing after SIGUSR2')
    await node.stall()
    process.kill(node.pid, 'SIGTERM')
    expect(await node.ended).toBe(0)
  })

  it('a fatal error appears when the terminal resumes', async () => {
    const node = await start('terminal', 'run', join(await makeTempDir(), 'missing'))
    await node.stall()
    // This is longer than a node that stops normally waits for its reader.
    await delay(8000)
    await node.resume()
    expect(await node.ended).toBe(1)
    await node.shows('missing')
  })

  it.each(['split', 'pipe'])('a fatal error ends the process with code 1 (%s)', async (kind) => {
    const fault = join(await makeTempDir(), 'fault.cjs')
    writeFileSync(fault, "process.on('SIGURG', () => { throw new Error('a planted fault') })")
    vi.stubEnv('NODE_OPTIONS', `--require ${fault}`)
    onTestFinished(() => void vi.unstubAllEnvs())
    const node = await start(kind, 'run', await makeNode())
    await node.shows('the node runs')
    await node.stall()
    process.kill(node.pid, 'SIGURG')
    if (kind === 'split') await node.shows('hp-p2p: a planted fault')
    expect(await node.ended).toBe(1)
  })

  it('join catches up', async () => {
    const [first, second] = [await makeNode(), join(await makeTempDir(), 'node')]
    await (await start('pipe', 'run', first)).shows('the node runs')
    const [address] = (await adminRequest(first, '/v1/id')).multiaddrs
    const ports = ['--peerport', `${await findFreePort()}`, '--pubport', `${await findFreePort()}`]
    await (await start('terminal', 'join', second, address!, ...ports)).stall()
    await waitUntil(
      'synced',
      async () => (await adminRequest(second, '/v1/status').catch(() => null))?.sync === 'synced'
    )
  })

  it('dev deploys an edit, and stops its nodes', async () => {
    const [project, port] = [join(await makeTempDir(), 'project'), await findFreeRow(10)]
    await callCli(['init', project, '--template', 'node'])
    const dev = await start('terminal', 'dev', project, '--nodes', '1', '--base-port', `${port}`)
    await dev.shows('> ')
    await dev.stall()
    writeFileSync(join(project, 'bin/contract.mjs'), "import { serve } from './hp-contract.mjs'\nserve(() => 'edited')")
    const ask = async () => (await fetch(`http://127.0.0.1:${port}/v1/request`, { method: 'POST', body: 'a' })).text()
    await waitUntil('the edit', async () => (await ask()) === 'edited')
    process.kill(dev.pid, 'SIGTERM')
    await waitUntil('the end of the node', async () => (await readNodePid(join(project, '.devnet/node1'))) === null)
  })

  it('devnet starts its nodes, and keeps their logs', async () => {
    const dir = join(await makeTempDir(), 'network')
    const words = ['--dir', dir, '--nodes', '1', '--base-port', `${await findFreeRow(10)}`]
    await (await start('terminal', 'devnet', ...words)).stall()
    const status = () => adminRequest(join(dir, 'node1'), '/v1/status').catch(() => null)
    await waitUntil('its user', async () => (await status())?.users)
    await logSomething(join(dir, 'node1'))
    await logSomething(join(dir, 'node1'), 'SIGUSR1')
  })
})
