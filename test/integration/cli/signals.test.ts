import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, existsSync, mkdirSync, mkdtempSync, openSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { createContractDir } from '../../../src/config/index.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { NEEDS_PYTHON, TRUE } from '../../helpers/needs.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { BIN, finishCli } from '../../unit/cli/run-cli.ts'

/** Runs a command in a terminal, closes that when stdin ends, and prints the command's wait status. */
const IN_TERMINAL = `
import os, pty, select, sys
pid, terminal = pty.fork()
if pid == 0: os.execv(sys.argv[1], sys.argv[1:])
while 0 not in select.select([0, terminal], [], [])[0]: os.read(terminal, 65536)
os.close(terminal)
print(os.waitpid(pid, 0)[1])`

describe('a node', () => {
  let parent: string
  let dir: string
  let log: string
  let child: ChildProcess | undefined

  beforeEach(async () => {
    parent = mkdtempSync(join(tmpdir(), 'hp-signals-'))
    dir = join(parent, 'node')
    log = join(dir, 'log', 'node.log')
    const extra = { ip: '127.0.0.1', upnp: 'off', mdns: false, sandbox: 'off' }
    const [peerport, pubport] = [await findFreePort(), await findFreePort()]
    await createContractDir(dir, { binary: TRUE, peerport, pubport, extra })
  })
  afterEach(() => {
    child?.kill('SIGKILL')
    rmSync(parent, { recursive: true, force: true })
  })

  const answers = () => waitUntil('the node', () => adminRequest(dir, '/v1/status').catch(() => null))
  const logged = () => (existsSync(log) ? readFileSync(log, 'utf8') : '')

  it.each(['its own log', 'a stdout that is redirected to the log'])(
    'goes on through the signals of log rotation with %s, and stops in order at SIGQUIT',
    async (how) => {
      mkdirSync(join(dir, 'log'), { recursive: true })
      const out = openSync(how === 'its own log' ? join(parent, 'out') : log, 'a')
      const args = ['--inspect-port=127.0.0.1:0', BIN, 'run', dir]
      child = spawn(process.execPath, args, { cwd: parent, stdio: ['ignore', out, 'pipe'] })
      closeSync(out)
      const ended = finishCli(child)
      await answers()
      for (const name of ['SIGUSR1', 'SIGUSR2', 'SIGHUP'] as const) {
        renameSync(log, `${log}-${name}`)
        child.kill(name)
        await waitUntil(`${name} in the new log`, () => logged().includes(`continuing after ${name}`))
      }
      await answers()
      child.kill('SIGQUIT')
      const { code, err } = await ended
      expect(code).toBe(0)
      expect(err).not.toContain('Debugger')
      expect(logged()).toMatch(/stopping \(SIGQUIT\).*"stopped"/s)
    },
    120_000
  )

  it('stops in order when several signals of the system come together', { timeout: 120_000 }, async () => {
    child = spawn(process.execPath, [BIN, 'run', dir], { cwd: parent, stdio: 'ignore' })
    const exited = once(child, 'exit')
    await answers()
    for (const name of ['SIGSTOP', 'SIGXCPU', 'SIGALRM', 'SIGVTALRM', 'SIGTERM', 'SIGCONT'] as const) child.kill(name)
    expect(await exited).toEqual([0, null])
    expect(logged()).toContain('"stopped"')
  })

  it('stops in order when its terminal is closed, and logs why', { ...NEEDS_PYTHON, timeout: 120_000 }, async () => {
    child = spawn('/usr/bin/python3', ['-c', IN_TERMINAL, process.execPath, BIN, 'run', dir])
    const ended = finishCli(child)
    await answers()
    child.stdin?.end()
    expect((await ended).out).toBe('0\n')
    expect(logged()).toMatch(/stopping \(SIGHUP\): the terminal was closed.*"stopped"/s)
  })
})

it('importing the package changes no signal of its host', { timeout: 120_000 }, () => {
  const code = `
    import { constants } from 'node:os'
    for (const name of ['hp-p2p', 'hp-p2p/client', 'hp-p2p/contract']) await import(name)
    console.log(Object.keys(constants.signals).filter((name) => process.listenerCount(name) > 0))`
  const cwd = new URL('../../..', import.meta.url)
  expect(execFileSync(process.execPath, ['--input-type=module', '-e', code], { cwd, encoding: 'utf8' })).toBe('[]\n')
})
