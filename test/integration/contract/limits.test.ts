import fs, { existsSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { describe, expect, it, vi } from 'vitest'
import { loadLibc } from '../../../src/base/system/libc.ts'
import { readUsage } from '../../../src/contract/process/process-tree.ts'
import { RunMarker } from '../../../src/contract/process/run-marker.ts'
import { NEEDS_PYTHON } from '../../helpers/needs.ts'
import { findBestSandbox } from '../../helpers/sandbox-lack.ts'
import {
  fixture,
  isAlive,
  makeDir,
  makeExecution,
  makeRunner,
  onCleanup,
  textOf,
  until
} from '../../unit/contract/helpers.ts'

const MODES = [...new Set([await findBestSandbox(), 'off'] as const)]

const MIB = 1024 * 1024
const readPids = (dir: string) =>
  existsSync(join(dir, 'pids')) ? readFileSync(join(dir, 'pids'), 'utf8').trim().split('\n').map(Number) : []

describe('limits of an execution', () => {
  it('kills a contract that hangs, with its children, at the wall time limit', async () => {
    const runner = makeRunner(fixture('hang.sh'), { limits: { execTimeoutMs: 1_000 } })
    const outcome = await runner.execute(makeExecution([['x']]))
    expect(outcome).toMatchObject({ status: 'failed', reason: 'wall time limit of 1000 ms', outputs: [] })
    const pids = readPids(runner.dir)
    expect(pids).toHaveLength(3)
    await until(() => !pids.some(isAlive))
  })

  it('leaves no process when it cannot write down which one the contract is', async () => {
    const pids: number[] = []
    const set = vi.spyOn(RunMarker.prototype, 'set').mockImplementation((pid) => {
      pids.push(pid)
      throw new Error('ENOSPC: no space left on device')
    })
    onCleanup(() => set.mockRestore())
    await expect(makeRunner(fixture('hang.sh')).execute(makeExecution([]))).rejects.toThrow('ENOSPC')
    expect(pids.map(isAlive)).toEqual([false])
  })

  it('kills it on stop, and gives no outcome', async () => {
    const runner = makeRunner(fixture('hang.sh'))
    const running = runner.execute(makeExecution([]))
    const refused = expect(running).rejects.toMatchObject({ code: 'stopped' })
    await until(() => readPids(runner.dir).length === 3)
    await Promise.all([runner.stop(), runner.stop()])
    await refused
    const pids = readPids(runner.dir)
    await until(() => !pids.some(isAlive))
  })

  it.each([
    ['crash.sh', [], 'killed by SIGSEGV'],
    ['exit-code.sh', [], 'exit code 3'],
    ['exit-code.sh', ['255'], 'exit code 255']
  ])('fails on %s %s', async (name, args, reason) => {
    const outcome = await makeRunner(fixture(name), { args }).execute(makeExecution([['x']]))
    expect(outcome).toMatchObject({ status: 'failed', reason, outputs: [] })
  })

  it('kills a contract that writes output without end, and checks the limits exactly', async () => {
    const flood = makeRunner(fixture('flood-output.sh'), { limits: { userOutputBytes: 8 * MIB } })
    expect(await flood.execute(makeExecution([['x']]))).toMatchObject({
      status: 'failed',
      reason: 'output limit of 8388608 bytes for a user',
      outputs: []
    })
    const echo = makeRunner(fixture('echo.sh'), { limits: { userOutputBytes: 8, ledgerOutputBytes: 12 } })
    expect((await echo.execute(makeExecution([['12345678'], ['1234']], 1))).status).toBe('ok')
    expect((await echo.execute(makeExecution([['123456789']], 2))).reason).toBe('output limit of 8 bytes for a user')
    expect((await echo.execute(makeExecution([['12345678'], ['12345']], 3))).reason).toBe(
      'output limit of 12 bytes for a ledger'
    )
  })

  it('ends what a contract leaves behind, which writes into no later output', async () => {
    const runner = makeRunner(fixture('background.sh'))
    for (const seq of [1, 2, 3]) {
      const outcome = await runner.execute(makeExecution([['x']], seq))
      expect(outcome.status).toBe('ok')
      expect(textOf(outcome)).toMatch(/^(late\n)*done\n(late\n)*$/)
      expect(readPids(runner.dir).some(isAlive)).toBe(false)
    }
  })

  it('puts back the mode of the node directory, while the contract runs and after its end', async () => {
    const close = 'chmod 0 "$PWD"'
    const isClosed = '[ "$(stat -c %a "$PWD")" = 0 ]'
    const runner = makeRunner('/bin/sh', { args: ['-c', `${close}; while ${isClosed}; do sleep 0.01; done; ${close}`] })
    const { mode } = statSync(runner.dir)
    expect((await runner.execute(makeExecution([]))).status).toBe('ok')
    expect(statSync(runner.dir).mode).toBe(mode)
  })

  it('leaves no zombie where it is the one to whom orphans come', async () => {
    const libc = loadLibc()
    libc.adoptOrphans?.(true)
    onCleanup(() => libc.adoptOrphans?.(false))
    for (const args of [[], ['setsid']]) {
      const runner = makeRunner(fixture('background.sh'), { args })
      expect((await runner.execute(makeExecution([['x']]))).status).toBe('ok')
      expect(readPids(runner.dir).map(readUsage)).toEqual([null])
    }
  })

  it('bounds the log of a contract that floods it, without failing it', async () => {
    const runner = makeRunner(fixture('flood-log.sh'), { args: ['0.5'], limits: { logBytes: MIB, logFiles: 2 } })
    const log = join(runner.dir, 'log', 'contract.stdout.log')
    let largest = 0
    const watch = setInterval(() => {
      if (existsSync(log)) largest = Math.max(largest, statSync(log).size)
    }, 5)
    onCleanup(() => clearInterval(watch))
    const outcome = await runner.execute(makeExecution([]))
    expect(outcome.reason).toBe('exit code 124')
    expect(largest).toBeLessThan(1024 * MIB)
    expect(statSync(log).size).toBeLessThanOrEqual(2 * MIB)
  })

  it('goes on when nothing can be written into the log', async () => {
    const { writeSync } = fs
    const setWrite = (write: typeof writeSync): void => {
      fs.writeSync = write
      syncBuiltinESMExports()
    }
    onCleanup(() => setWrite(writeSync))
    let refused = 0
    setWrite(((fd: number, ...args: [string]) => {
      if (!fs.readlinkSync(`/proc/self/fd/${fd}`).endsWith('.log')) return writeSync(fd, ...args)
      refused++
      throw new Error('ENOSPC')
    }) as typeof writeSync)
    const runner = makeRunner(fixture('flood-log.sh'), { args: ['0.5'], limits: { logBytes: 1 } })
    expect((await runner.execute(makeExecution([]))).reason).toBe('exit code 124')
    expect(refused).toBeGreaterThan(0)
  })

  it('limits processes, memory and CPU time', { timeout: 30_000 }, async () => {
    const run = (script: string, limits: object) =>
      makeRunner('/bin/bash', { args: ['-c', script], limits }).execute(makeExecution([]))
    const [processes, memory, cpu] = await Promise.all([
      run('while :; do sleep 100 & done', { processes: 20 }),
      run('x=a; while :; do x=$x$x$x; done', { memoryBytes: 64 * MIB, execTimeoutMs: 20_000 }),
      run('while :; do :; done', { cpuSeconds: 1 })
    ])
    expect(processes.reason).toBe('limit of 20 processes')
    expect(memory.status).toBe('failed')
    expect(memory.reason).not.toMatch(/wall/)
    expect(cpu.reason).toBe('CPU time limit of 1 s')
  })

  it.each(MODES)(
    'counts processes behind dead children, sandbox %s',
    { ...NEEDS_PYTHON, timeout: 30_000 },
    async (mode) => {
      const code =
        'import os, time\nfor i in range(60):\n  if os.fork() == 0:\n    time.sleep(i > 30 and 20)\n    os._exit(0)\ntime.sleep(2)'
      const options = { args: ['-c', code], sandbox: { mode }, limits: { processes: 20 } }
      const runner = makeRunner('/usr/bin/python3', options)
      await runner.start()
      expect((await runner.execute(makeExecution([]))).reason).toBe('limit of 20 processes')
    }
  )

  it.each(MODES)(
    'sees a process whose first thread has ended, sandbox %s',
    { ...NEEDS_PYTHON, timeout: 30_000 },
    async (mode) => {
      const exit = process.arch === 'x64' ? 60 : 93
      const code = `
import ctypes, mmap, threading, time
def fill():
  time.sleep(0.1)
  memory = mmap.mmap(-1, ${200 * MIB})
  for at in range(0, ${200 * MIB}, 4096): memory[at] = 1
  time.sleep(3)
  os._exit(0)
import os
threading.Thread(target=fill).start()
ctypes.CDLL(None).syscall(${exit}, 0)`
      const options = { args: ['-c', code], sandbox: { mode }, limits: { memoryBytes: 100 * MIB } }
      const runner = makeRunner('/usr/bin/python3', options)
      await runner.start()
      expect((await runner.execute(makeExecution([]))).reason).toBe(`memory limit of ${100 * MIB} bytes`)
    }
  )

  it.each(MODES)(
    'counts once what forked processes share, sandbox %s',
    { ...NEEDS_PYTHON, timeout: 30_000 },
    async (mode) => {
      const run = async (use: string) => {
        const code = `
import os, time
memory = bytearray(b'x') * ${60 * MIB}
for _ in range(8):
  if os.fork() == 0:
    ${use}
    os._exit(0)
for _ in range(8): os.wait()`
        const options = { args: ['-c', code], sandbox: { mode }, limits: { memoryBytes: 250 * MIB } }
        const runner = makeRunner('/usr/bin/python3', options)
        await runner.start()
        return (await runner.execute(makeExecution([]))).reason
      }
      expect(await run('time.sleep(1)')).toBeNull()
      expect(await run('memory[::4096] = bytes(len(memory) // 4096); time.sleep(20)')).toBe(
        `memory limit of ${250 * MIB} bytes`
      )
    }
  )

  it.each(MODES)(
    'counts the CPU time of dead children, sandbox %s',
    { ...NEEDS_PYTHON, timeout: 30_000 },
    async (mode) => {
      const code = `
import os, time
for _ in range(3):
  child = os.fork()
  if child == 0:
    while time.process_time() < 0.6: pass
    os._exit(0)
  os.waitid(os.P_PID, child, os.WEXITED | os.WNOWAIT)
time.sleep(0.3)`
      const options = { args: ['-c', code], sandbox: { mode }, limits: { cpuSeconds: 1 } }
      expect((await makeRunner('/usr/bin/python3', options).execute(makeExecution([]))).reason).toBe(
        'CPU time limit of 1 s'
      )
    }
  )

  it('ends at its start a contract that a killed node left behind', async () => {
    const dir = makeDir()
    const first = makeRunner(fixture('hang.sh'), { dir })
    const running = first.execute(makeExecution([]))
    await until(() => readPids(dir).length === 3)
    const marker = readFileSync(join(dir, 'log', 'contract.pid'), 'latin1')
    expect(marker).toMatch(/^\d+ \d+ [\w-]+-pid:\[\d+\] *$/)
    // As another node process would find it.
    const second = makeRunner(fixture('hang.sh'), { dir })
    await second.start()
    expect(await running).toMatchObject({ status: 'failed', reason: 'killed by SIGKILL' })
    const pids = readPids(dir)
    await until(() => !pids.some(isAlive))
    writeFileSync(join(dir, 'log', 'contract.pid'), '1 1')
    await second.start()
    writeFileSync(join(dir, 'log', 'contract.pid'), 'rubbish')
    await second.start()
  })
})

describe('log files', () => {
  it('hold what the contract prints and rotate between executions', async () => {
    const runner = makeRunner('/bin/sh', {
      args: ['-c', 'echo "out $$"; echo err >&2; head -c 600 /dev/zero | tr "\\0" x'],
      limits: { logBytes: 1000, logFiles: 3 }
    })
    for (let seq = 1; seq <= 9; seq++) await runner.execute(makeExecution([], seq))
    const path = (name: string) => join(runner.dir, 'log', name)
    expect(readFileSync(path('contract.stderr.log'), 'utf8')).toBe('err\n'.repeat(9))
    expect(readFileSync(path('contract.stdout.log'), 'utf8')).toMatch(/^out \d+\nx{600}$/)
    for (const name of ['contract.stdout.log.1', 'contract.stdout.log.2']) {
      expect(readFileSync(path(name), 'utf8').match(/out \d+/g)).toHaveLength(2)
    }
    expect(existsSync(path('contract.stdout.log.3'))).toBe(false)
    expect(statSync(path('contract.stdout.log')).mode & 0o777).toBe(0o600)
  })
  it('are recreated when an operator has removed them with their directory', async () => {
    const runner = makeRunner('/bin/sh', { args: ['-c', 'echo out'] })
    const log = join(runner.dir, 'log')
    expect((await runner.execute(makeExecution([], 1))).status).toBe('ok')
    rmSync(log, { recursive: true })
    expect((await runner.execute(makeExecution([], 2))).status).toBe('ok')
    expect(readFileSync(join(log, 'contract.stdout.log'), 'utf8')).toBe('out\n')
  })
})
