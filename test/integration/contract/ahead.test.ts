import { mkdirSync, readFileSync, readlinkSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { DEFAULT_LIMITS, type Execution } from '../../../src/contract/index.ts'
import { listDescendants } from '../../../src/contract/process/process-tree.ts'
import { AheadPolicy } from '../../../src/contract/start/ahead-policy.ts'
import { findInterpreterStart } from '../../../src/contract/start/interpreter.ts'
import type { StartSpec } from '../../../src/contract/start/types.ts'
import { HAS_PYTHON, skipFor } from '../../helpers/needs.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'
import { fixture, makeDir, makeExecution, makeRunner, textOf, until } from '../../unit/contract/helpers.ts'
import { makeNode } from '../../unit/contract/hotpocket-helpers.ts'

const lack = HAS_PYTHON ? findTracingLack() : 'needs python3'

/** An expression for all that a Node.js contract can see of its start. */
const NODE_VIEW = `((fs) => ({
  words: [process.argv, process.execArgv, process.env, process.cwd(), process.pid, process.umask()],
  proc: ['cmdline', 'environ', 'limits'].map((name) => fs.readFileSync('/proc/self/' + name, 'utf8')),
  status: fs.readFileSync('/proc/self/status', 'utf8').match(/^(Name|Tracer|Sig[BIC]|Cap|Seccomp).*/gm),
  fds: fs.readdirSync('/proc/self/fd').filter((fd) => fs.existsSync('/proc/self/fd/' + fd))
    .map((fd) => [fd, fs.fstatSync(+fd).mode, fs.readFileSync('/proc/self/fdinfo/' + fd, 'utf8').match(/flags.*/)[0]])
}))(process.mainModule.require('fs'))`

const statusOf = (pid: number): string => readFileSync(`/proc/${pid}/status`, 'utf8')

/**
 * Waits until the init process has stopped following the interpreter's calls, and returns the interpreter's pid.
 * Only root may see in which call the init process waits. But while it follows, it sleeps only when the interpreter runs.
 */
async function whenHeld(dir: string): Promise<number> {
  const bwrap = Number.parseInt(readFileSync(join(dir, 'log/contract.pid'), 'utf8'), 10)
  let held = 0
  let lastSeen: string | null = null
  await until(() => {
    const [, , init = 0, pid = 0] = listDescendants(bwrap, 9)
    const before = lastSeen
    held = pid
    lastSeen = null
    try {
      if (!/node|python/.test(readlinkSync(`/proc/${pid}/exe`))) return false
      const both = statusOf(pid) + statusOf(init)
      if (!/^State:\tt.*^State:\tS/ms.test(both)) return false
      // The two are not read at one instant. Equal counts of context switches show that neither has run since the last poll.
      lastSeen = String(both.match(/^(Pid|\w+_ctxt_switches):.*/gm))
      return lastSeen === before
    } catch {
      return false
    }
  })
  return held
}

function open(text: string) {
  const dir = makeDir()
  for (const name of ['bin', 'state']) mkdirSync(join(dir, name))
  const install = (content: string) => writeFileSync(join(dir, 'bin/contract'), content, { mode: 0o755 })
  install(text)
  const runner = makeRunner('bin/contract', { dir, sandbox: { mode: 'on' } })
  const run = async (users = [['x']], more: Partial<Execution> = {}) => {
    const outcome = await runner.execute({ ...makeExecution(users), ...more })
    expect(outcome.reason).toBeNull()
    return textOf(outcome)
  }
  return { dir, runner, install, run }
}

describe('an interpreter that starts ahead', skipFor(lack), () => {
  it('shows Python the same as a fresh start, and runs none of its code early', async () => {
    const { dir, runner, run } = open(readFileSync(fixture('seen.py'), 'utf8'))
    const users = [['/proc/1/mem\n/proc/self/cmdline'], [], ['x']]
    const fresh = JSON.parse(await run(users))
    await whenHeld(dir)
    expect(statSync(join(dir, 'state/runs')).size).toBe(1)
    expect(JSON.parse(await run(users))).toEqual({ ...fresh, runs: 2 })
    expect(fresh.files[0]).toBe('Permission denied')
    expect(runner.startsAhead).toBe(1)
  })

  it('shows Node.js the same, with more descriptors than one message holds', async () => {
    const { dir, runner, run } = open(`#!/usr/bin/env node\nrequire('fs').writeSync(6, JSON.stringify(${NODE_VIEW}))`)
    const users = Array.from({ length: 130 }, (_, index) => (index % 2 ? [] : ['x']))
    const fresh = JSON.parse(await run(users))
    // Its threads show that Node.js got beyond the dynamic linker.
    expect(statusOf(await whenHeld(dir))).not.toMatch(/Threads:\t1\n/)
    expect(JSON.parse(await run(users))).toEqual(fresh)
    expect(runner.startsAhead).toBe(1)
  })

  it('serves the interface hotpocket, with the program as the ledger finds it', async () => {
    const { dir, runner, run } = makeNode({ sandbox: { mode: 'on' } })
    const view = async (name: string) => {
      writeFileSync(
        join(dir, 'state/index.cjs'),
        `require('fs').writeFileSync('${name}', JSON.stringify(${NODE_VIEW}))`
      )
      await run('')
      return JSON.parse(readFileSync(join(dir, 'state', name), 'utf8'))
    }
    const fresh = await view('fresh')
    await whenHeld(dir)
    expect(await view('ahead')).toEqual(fresh)
    expect(runner.startsAhead).toBe(1)
  })

  const PYTHON = `#!/usr/bin/python3
import os, site, sys
os.write(6, f"{os.getpid()} {os.dup(0)} {site.USER_SITE in sys.path} {os.sysconf('SC_OPEN_MAX')} {site.USER_SITE}".encode())`
  type Place = ReturnType<typeof open> & { pid: number; userSite: string }

  it.each<[string, string, (place: Place) => unknown, string[][]?]>([
    ['another number of users', '2 9 False 1033', () => {}, [['x'], []]],
    ['other limits', '2 7 False 57', ({ runner }) => runner.setLimits({ openFiles: 50 })],
    ['another first line', 'shell', ({ install }) => install('#!/bin/sh\necho shell >&6')],
    ['a folder that it has missed', '2 7 True', ({ userSite }) => mkdirSync(userSite, { recursive: true })],
    ['its death', '2 7 False', ({ pid }) => process.kill(pid, 'SIGKILL')]
  ])('is thrown away after %s', async (_, wanted, change, users) => {
    const place = open(PYTHON)
    const userSite = (await place.run()).split(' ').slice(4).join(' ')
    change({ ...place, userSite, pid: await whenHeld(place.dir) })
    expect((await place.run(users)).slice(0, wanted.length)).toBe(wanted)
    expect(place.runner.startsAhead).toBe(0)
  })

  it('runs nothing early after the first line has come to carry code', async () => {
    const { dir, runner, install, run } = open(PYTHON)
    await run()
    await whenHeld(dir)
    install('#!/usr/bin/python3 -cpass\n')
    await run()
    await delay(250)
    await run()
    expect(runner.startsAhead).toBe(0)
  })

  it('cannot use the calls by which it is traced', async () => {
    const calls = '[(c.syscall(number, 0, 0, 0, 0, 0, 0), ctypes.get_errno()) for number in (101, 310, 311, 312, 438)]'
    const { dir, run } = open(
      `#!/usr/bin/python3\nimport ctypes, os\nc = ctypes.CDLL(None, use_errno=True)\nos.write(6, str(set(${calls})).encode())`
    )
    expect(await run()).toBe('{(-1, 1)}')
    await whenHeld(dir)
    expect(await run()).toBe('{(-1, 1)}')
  })
})

it.each<[string, string | undefined, Record<string, string>?]>([
  ['/usr/bin/node index.js -e x', 'index.js', { NODE_ENV: 'production' }],
  ['/usr/bin/env python3 -B bin/contract.py', 'bin/contract.py'],
  ['/usr/bin/node -e index.js', undefined],
  ['/usr/bin/node --import=data:, index.js', undefined],
  ['/usr/bin/node index.js', undefined, { NODE_OPTIONS: '--import=data:,' }],
  ['/usr/bin/python3 x.py', undefined, { PYTHONWARNINGS: 'all::x.y' }],
  ['/usr/bin/python3 -Bc x', undefined],
  ['/usr/bin/python3', undefined],
  ['/usr/bin/env A=/node x', undefined],
  ['/usr/../contract/node x', undefined],
  ['/usr/bin/node link/../x', undefined],
  ['/usr/bin/node -- x', undefined],
  ['./node x', undefined],
  ['/bin/sh x', undefined]
])('the script that %s may wait for is %s', (command, script, agreedEnv = {}) => {
  const [binary = '', ...args] = command.split(' ')
  const spec: StartSpec = { binary, args, agreedEnv, dir: '/srv/node', env: {}, limits: DEFAULT_LIMITS }
  expect(findInterpreterStart(spec)?.script).toBe(script)
})

it('starts that are thrown away become rare, and resume', () => {
  const policy = new AheadPolicy()
  const countStarts = (isUsed: boolean) =>
    Array.from({ length: 200 }).filter(() => {
      const { isWanted } = policy
      if (isWanted) policy.startedAhead()
      policy.executed(isWanted && isUsed)
      return isWanted
    }).length
  expect(countStarts(false)).toBeLessThan(10)
  expect(countStarts(true)).toBeGreaterThan(200 - 64)
})
