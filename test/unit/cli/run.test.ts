import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, constants, openSync, writeSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { adminRequest } from '../../../src/admin/index.js'
import { waitForEnd } from '../../../src/cli/commands/run.js'
import { createContractDir } from '../../../src/config/index.js'
import { TRUE } from '../../helpers/needs.js'
import { findFreePort } from '../../helpers/ports.js'
import { waitUntil } from '../../helpers/wait.js'
import { BIN, startCli } from './run-cli.js'

const never = new Promise<never>(() => {})

function fillPipe(fd: number): void {
  try {
    for (;;) writeSync(fd, 'x')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error
  }
}

describe('a node that cannot go on', () => {
  afterEach(() => {
    vi.useRealTimers()
    vi.restoreAllMocks()
  })

  it('ends its process also when a part of it does not stop', async () => {
    vi.useFakeTimers()
    const exit = vi.spyOn(process, 'exit').mockReturnValue(undefined as never)
    void waitForEnd({ stop: () => never, stopped: Promise.resolve(new Error('the disk failed')) }, never, never)
    await vi.advanceTimersByTimeAsync(60_000)
    expect(exit).toHaveBeenCalledWith(1)
  })

  it('takes its time when it was asked to stop', async () => {
    vi.useFakeTimers()
    const exit = vi.spyOn(process, 'exit').mockReturnValue(undefined as never)
    void waitForEnd({ stop: () => never, stopped: never }, Promise.resolve('SIGTERM'), never)
    await vi.advanceTimersByTimeAsync(3_600_000)
    expect(exit).not.toHaveBeenCalled()
  })
})

describe('a node that nobody looks at any more', () => {
  let parent: string
  let dir: string

  beforeEach(async () => {
    parent = await mkdtemp(join(tmpdir(), 'hp-run-'))
    dir = join(parent, 'node')
    const extra = { ip: '127.0.0.1', upnp: 'off', mdns: false, sandbox: 'off', roundtime: 100 }
    const [peerport, pubport] = [await findFreePort(), await findFreePort()]
    await createContractDir(dir, { binary: TRUE, peerport, pubport, extra })
  })
  afterEach(async () => {
    await rm(parent, { recursive: true, force: true })
  })

  it('goes on', async () => {
    const node = startCli(['run', dir, '--loglevel', 'trace'])
    const exited = once(node, 'exit')
    try {
      await once(node.stdout!, 'data')
      node.stdout!.destroy()
      const status = () => adminRequest(dir, '/v1/status').catch(() => null)
      const { seq } = await waitUntil('the node', status)
      await waitUntil('ledgers, which are logged', async () => ((await status())?.seq ?? 0) > seq + 3)
      expect(node.exitCode).toBeNull()
      node.kill('SIGTERM')
      expect(await exited).toEqual([0, null])
    } finally {
      node.kill('SIGKILL')
    }
  })

  it('outlives the terminal that it was started from without having it', async () => {
    const node = startCli(['run', dir, '--loglevel', 'silent'])
    const exited = once(node, 'exit')
    try {
      await waitUntil('the node', () => adminRequest(dir, '/v1/status').catch(() => null))
      node.kill('SIGHUP')
      await adminRequest(dir, '/v1/status')
      node.kill('SIGTERM')
      expect(await exited).toEqual([0, null])
    } finally {
      node.kill('SIGKILL')
    }
  })

  it('ends all the same when it is asked to, once', async () => {
    const path = join(parent, 'log')
    execFileSync('mkfifo', [path])
    const reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
    const writer = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK)
    fillPipe(writer)
    const node = spawn(process.execPath, [BIN, 'run', dir], { stdio: ['ignore', writer, 'ignore'] })
    const exited = once(node, 'exit')
    try {
      await waitUntil('the node', () => adminRequest(dir, '/v1/status').catch(() => null))
      node.kill('SIGTERM')
      expect(await exited).toEqual([0, null])
    } finally {
      node.kill('SIGKILL')
      closeSync(writer)
      closeSync(reader)
    }
  }, 120_000)
})
