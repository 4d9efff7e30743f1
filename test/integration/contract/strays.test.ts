import { execFile, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { promisify } from 'node:util'
import { describe, expect, it, vi } from 'vitest'
import { loadLibc } from '../../../src/base/system/libc.ts'
import { OrphanReaper } from '../../../src/contract/process/orphan-reaper.ts'
import { readUsage } from '../../../src/contract/process/process-tree.ts'
import { startProcess } from '../../../src/contract/process/start.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'
import { fixture, makeDir, makeExecution, makeRunner, onCleanup, until } from '../../unit/contract/helpers.ts'

const NAMESPACE = ['--pid', '--fork', '--kill-child', '--mount-proc']
/** Says its pid and ends, in a session of its own; its parent does not wait for it. */
const STRAY = `(setsid sh -c 'echo $$' &)`
const STRAYS = 20

function canMakeNamespace(): boolean {
  try {
    execFileSync('unshare', [...NAMESPACE, 'true'], { stdio: 'ignore' })
    return true
  } catch {
    return false
  }
}

/** Runs a contract as a node does that is the first process of a container, and prints once nobody is left of its strays. */
const FIRST_PROCESS = (dir: string) => `
  const { readFileSync } = await import('node:fs')
  const { ContractRunner, DEFAULT_LIMITS } = await import('./src/contract/index.ts')
  const { readUsage } = await import('./src/contract/process/process-tree.ts')
  const { pino } = await import('pino')
  const key = 'aa'.repeat(32)
  const contract = \`for i in $(seq ${STRAYS}); do ${STRAY} >> pids; done
    until [ $(wc -l < pids) = ${STRAYS} ]; do sleep 0.01; done\`
  const runner = new ContractRunner({
    dir: '${dir}', logDir: '${dir}/log', binary: '/bin/sh', args: ['-c', contract], publicKey: key,
    limits: { ...DEFAULT_LIMITS, execTimeoutMs: 30_000 }, sandbox: { mode: 'off' }, log: pino({ level: 'silent' })
  })
  await runner.start()
  const { reason } = await runner.execute({ seq: 1, lcl: key, timeMs: 1e12, unl: [key], users: [] })
  const pids = readFileSync('${dir}/pids', 'utf8').trim().split('\\n').map(Number)
  while (pids.some((pid) => readUsage(pid) !== null)) await new Promise((done) => setTimeout(done, 20))
  await runner.stop()
  console.log(JSON.stringify({ pid: process.pid, reason, strays: pids.length }))
`

describe('what contracts leave behind', () => {
  it('is waited for where the node is the first process', NEEDS_LINUX, async ({ skip }) => {
    skip(!canMakeNamespace(), 'no pid namespace can be made here')
    const node = [process.execPath, '--input-type=module', '-e', FIRST_PROCESS(makeDir())]
    const { stdout } = await promisify(execFile)('unshare', [...NAMESPACE, ...node], { timeout: 50_000 })
    expect(JSON.parse(stdout)).toEqual({ pid: 1, reason: null, strays: STRAYS })
  })

  it('is all that is waited for: who started a child learns of its end', NEEDS_LINUX, async ({ skip }) => {
    const libc = loadLibc()
    // The reaper's own timer would poll a second time too soon.
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
    onCleanup(() => void vi.useRealTimers())
    skip(libc.spawn === undefined, 'the C library cannot be called here')
    const reaper = new OrphanReaper(libc)
    onCleanup(() => reaper.stop())
    reaper.start()
    const command = { file: '/bin/sh', args: ['-c', 'exit 7'] }
    const own = startProcess({ command, dir: '/', env: {}, stdio: [], libc })
    const ofNode = spawn('/bin/sh', ['-c', 'read x'], { detached: true, stdio: ['pipe', 'ignore', 'ignore'] })
    const told = once(ofNode, 'exit')
    await until(() => readUsage(own.pid as number)?.state === 'Z')
    // The event loop stands still here, so the first poll sees a zombie that Node.js has yet to collect.
    ofNode.kill('SIGKILL')
    while (readUsage(ofNode.pid as number)?.state !== 'Z');
    reaper.poll()
    expect(readUsage(ofNode.pid as number)?.state).toBe('Z')
    expect(await told).toEqual([null, 'SIGKILL'])
    const stray = Number(execFileSync('/bin/sh', ['-c', STRAY]))
    await until(() => {
      reaper.poll()
      return readUsage(stray) === null
    })
    reaper.poll()
    expect(await own.whenEnded()).toEqual({ exitCode: 7, signal: null })
  })

  it('is named, with what helps, where it keeps contracts from being started', async () => {
    const full = () => {
      throw Object.assign(new Error('posix_spawn: EAGAIN'), { code: 'EAGAIN' })
    }
    const runner = makeRunner(fixture('echo.sh'), { libc: { ...loadLibc(), spawn: full } })
    await expect(runner.execute(makeExecution([['x']]))).rejects.toThrow(
      /EAGAIN: no more processes can be started: .*ulimit -u.*TasksMax.*--pids-limit/
    )
  })
})
