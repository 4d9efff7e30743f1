import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { acquireNodeLock, findNodeProcess } from '../../../src/base/system/directory-lock.ts'
import { CONSTANTS, POSIX, type SystemName } from '../../../src/base/system/libc/constants.ts'
import { bindLibc } from '../../../src/base/system/libc.ts'
import { listProcesses, parseProcesses } from '../../../src/contract/posix-fallback/ps.ts'
import { modelMacLibrary } from '../../helpers/macos-libc.ts'
import { NEEDS_CC, NEEDS_LINUX, needs } from '../../helpers/needs.ts'
import { isAlive, makeDir, makeExecution, makeRunner, NODE, textOf } from '../../unit/contract/helpers.ts'

const NEEDS_PS = needs('ps', (await listProcesses()) !== null)
const HEADERS = ['fcntl', 'poll', 'spawn', 'sys/file', 'sys/resource', 'sys/socket', 'sys/wait']

it("the constants of the C library are those of this machine's headers", NEEDS_CC, () => {
  const constants = Object.entries({ ...POSIX, ...CONSTANTS[process.platform as SystemName] })
  const input = [
    ...HEADERS.map((name) => `#include <${name}.h>`),
    ...constants.map(([name, value]) => `_Static_assert(${name} == ${value}, "${name}");`)
  ].join('\n')
  expect(() => execFileSync('cc', ['-D_GNU_SOURCE', '-fsyntax-only', '-x', 'c', '-'], { input })).not.toThrow()
})

// The import rules do not see a package that is loaded through `createRequire`.
it('only src/base/system calls the C library', () => {
  const root = fileURLToPath(new URL('../../../src', import.meta.url))
  const sources = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter((file) => /\.c?ts$/.test(file))
  const callers = sources.filter((file) => /'koffi'|\bopenLibrary\(/.test(readFileSync(join(root, file), 'utf8')))
  expect(new Set(callers.map((file) => file.split('/', 2).join('/')))).toEqual(new Set(['base/system']))
})

it('reads what ps prints on macOS and on Linux', () => {
  const text = [
    '  412     1   412  18624  61:02.50 Ss   Tue Mar  4 09:15:01 2025    ',
    '  977   412   412      0   0:00.00 Z    Tue Mar  4 09:15:02 2025    ',
    '   5021    5020    5020  3300 1-00:01:05 R+   Tue Mar  4 09:15:03 2025',
    ''
  ].join('\n')
  expect(parseProcesses(text)).toMatchObject([
    { pid: 412, parent: 1, residentBytes: 18624 * 1024, cpuSeconds: 3662.5, identity: '412 Tue Mar  4 09:15:01 2025' },
    { pid: 977, group: 412, isZombie: true },
    { pid: 5021, cpuSeconds: 86_465, isZombie: false }
  ])
})

it('the POSIX fallback refuses to start if a sandbox is required', async () => {
  const runner = makeRunner('/bin/sh', { isPortable: true, sandbox: { mode: 'on' } })
  await expect(runner.start()).rejects.toMatchObject({
    code: 'sandbox-missing',
    message: expect.stringMatching(/portable/)
  })
})

describe('the POSIX fallback', () => {
  const shell = (script: string, limits = {}) =>
    makeRunner('/bin/bash', { args: ['-c', script], isPortable: true, limits })

  it('fails a party line message that is one byte too long', async () => {
    const outcome = await shell('printf 12345 >&4', { nplMessageBytes: 4 }).execute(makeExecution([]))
    expect(outcome.reason).toBe('party line message of more than 4 bytes')
  })

  it('counts and ends a process that has left the group', NEEDS_PS, async () => {
    const runner = shell('set -m; sleep 60 & echo $! >pid; wait', { processes: 1 })
    expect((await runner.execute(makeExecution([]))).reason).toBe('limit of 1 processes')
    expect(isAlive(Number(readFileSync(join(runner.dir, 'pid'), 'utf8')))).toBe(false)
  })

  it('ends the contract of a node that is killed', async () => {
    const contract = spawn('sleep', ['50'], { detached: true, stdio: 'ignore' })
    const script = `const { PosixFallback } = await import('${new URL('../../../src/contract/posix-fallback/posix-fallback.ts', import.meta.url)}')
      const way = new PosixFallback({})
      await way.prepare()
      way.follow(${contract.pid})
      process.kill(process.pid, 'SIGKILL')`
    spawn(process.execPath, ['--input-type=module', '-e', script], { stdio: 'inherit' })
    expect(await once(contract, 'exit')).toEqual([null, 'SIGKILL'])
  })

  it('finds the process of a node by its lock, and not by its pid alone', async () => {
    vi.stubEnv('HP_P2P_PORTABLE', '1')
    onTestFinished(() => void vi.unstubAllEnvs())
    const dir = makeDir()
    const lock = await acquireNodeLock(dir)
    expect(await findNodeProcess(dir)).toBe(process.pid)
    await lock.release()
    writeFileSync(join(dir, 'hist/node.pid'), `${process.pid}\n`)
    expect(await findNodeProcess(dir)).toBeNull()
  })
})

describe('on a model of macOS', NEEDS_LINUX, () => {
  it('the party line carries the largest message and ends', async () => {
    const libc = bindLibc(modelMacLibrary(), true)
    const args = ['-c', 'dd if=/dev/zero bs=131072 count=1 >&4; exec 4>&-; cat <&3 >&6']
    const outcome = await makeRunner('/bin/sh', {
      args,
      isPortable: true,
      libc,
      limits: { execTimeoutMs: 15_000 }
    }).execute(makeExecution([['x']]))
    expect(textOf(outcome)).toBe(`Length: 131072\nPubkey: ${NODE}\n\n${'\0'.repeat(131072)}`)
  })
})
