import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, constants, openSync, writeSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { waitForEnd } from '../../../src/cli/commands/run.ts'
import { ENDS_WITH_PARENT } from '../../../src/cli/start/parent.ts'
import { createContractDir } from '../../../src/config/index.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { needs, TRUE } from '../../helpers/needs.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { BIN, startCli } from '../../unit/cli/run-cli.ts'

const NEEDS_PS = needs('ps', spawnSync('ps', ['-p', `${process.pid}`]).status === 0)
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

  describe('with a stray error', () => {
    /** Stands for a library that forgets a `catch`, or throws in a timer. */
    const LIBRARY = `data:text/javascript,process.on('message', (how) => {
      if (how === 'reject') Promise.reject(new Error('first')); else setTimeout(() => { throw new Error('second\\x1b') })
    })`

    async function start(strict: string, ...flags: string[]) {
      const env = { ...process.env, HP_P2P_STRICT: strict }
      const node = spawn(process.execPath, ['--import', LIBRARY, BIN, 'run', dir, ...flags], {
        stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
        env
      })
      onTestFinished(() => void node.kill('SIGKILL'))
      const exited = once(node, 'exit')
      await waitUntil('the node', () => adminRequest(dir, '/v1/status').catch(() => null))
      return { node, exited }
    }

    it('goes on, and tells its operator', async () => {
      const port = await findFreePort()
      const { node, exited } = await start('0', '--adminport', `${port}`)
      for (const how of ['reject', 'throw']) node.send(how)
      const metrics = async () => await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
      await waitUntil('the metric', async () => (await metrics()).includes('hp_p2p_unexpected_errors_total 2'))
      const { seq } = await adminRequest(dir, '/v1/status')
      await waitUntil('ledgers', async () => (await adminRequest(dir, '/v1/status')).seq > seq + 1)
      const { checks } = await adminRequest(dir, '/v1/doctor')
      const found = expect.stringMatching(/^2 unexpected errors .*Error: second\?$/)
      expect(checks).toContainEqual(expect.objectContaining({ name: 'errors', state: 'warning', found }))
      node.kill('SIGTERM')
      expect(await exited).toEqual([0, null])
    })

    it('ends in tests', async () => {
      const { node, exited } = await start(process.env.HP_P2P_STRICT ?? '')
      node.send('reject')
      expect(await exited).toEqual([1, null])
    })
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

  describe('whose parent is gone', () => {
    /** Stands for a start that hangs, in a process whose minutes pass quickly. */
    const HANG = `import fs from 'node:fs'
      const { setTimeout: later } = globalThis
      globalThis.setTimeout = (work, ms, ...rest) => later(work, ms >= 60000 ? 100 : ms, ...rest)
      fs.promises.mkdir = () => new Promise(() => setInterval(() => {}, 1000))`

    function start(env: object, ...flags: string[]) {
      const node = spawn(process.execPath, [...flags, BIN, 'run', dir], {
        stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
        env: { ...process.env, ...env }
      })
      onTestFinished(() => void node.kill('SIGKILL'))
      return { node, exited: once(node, 'exit') }
    }

    it('stops, also if the devnet was killed before the node could notice', NEEDS_PS, async () => {
      const script = `const { NodeProcess } = await import(${JSON.stringify(join(BIN, '../devnet/node-process.js'))})
        process.stdout.write(String(new NodeProcess(process.argv[1]).pid), () => process.kill(process.pid, 'SIGKILL'))`
      const pid = Number(spawnSync(process.execPath, ['--input-type=module', '-e', script, dir]).stdout)
      expect(pid).toBeGreaterThan(0)
      // An orphan may stay a zombie in a container.
      const runs = () => /^\s*[^Z\s]/.test(String(spawnSync('ps', ['-o', 'stat=', '-p', `${pid}`]).stdout))
      onTestFinished(() => void (runs() && process.kill(pid, 'SIGKILL')))
      expect(runs()).toBe(true)
      await waitUntil('the end of the node', () => !runs())
    })

    it.each([ENDS_WITH_PARENT, {}])('stops cleanly with %j', async (env) => {
      const { node, exited } = start(env)
      await waitUntil('the node', () => adminRequest(dir, '/v1/status').catch(() => null))
      node.disconnect()
      expect(await exited).toEqual([0, null])
    })

    it('ends although it hangs', async () => {
      const { node, exited } = start(ENDS_WITH_PARENT, '--import', `data:text/javascript,${encodeURIComponent(HANG)}`)
      node.disconnect()
      expect(await exited).toEqual([1, null])
    })

    it('goes on if a launcher has left it behind as a daemon', async () => {
      const { node, exited } = start({})
      node.disconnect()
      const status = () => adminRequest(dir, '/v1/status').catch(() => null)
      await waitUntil('ledgers', async () => ((await status())?.seq ?? 0) > 3)
      node.kill('SIGTERM')
      expect(await exited).toEqual([0, null])
    })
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
