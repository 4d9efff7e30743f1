import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'

/** The real entry point lies in cli/. It loads a small script in place of the bundle in program/. */
let dir: string
const at = (...names: string[]) => join(dir, ...names)

beforeAll(() => {
  dir = mkdtempSync(join(tmpdir(), 'hp-start-up-'))
  cpSync(new URL('../../../dist/cli/bin.cjs', import.meta.url), at('cli/bin.cjs'))
})
beforeEach(() => {
  rmSync(at('program'), { recursive: true, force: true })
  mkdirSync(at('program'))
})
afterAll(() => rmSync(dir, { recursive: true, force: true }))

/** Runs `code` as the program. `before` runs ahead of the entry point. */
function start(code: string, { before = '', command = 'status', flags = [] as string[] } = {}) {
  writeFileSync(at('program/main.cjs'), `(function (exports, require) { ${code} })`)
  writeFileSync(at('before.cjs'), before)
  const args = ['--inspect-port=127.0.0.1:0', ...flags, '-r', at('before.cjs'), at('cli/bin.cjs'), command]
  const env = { XDG_CACHE_HOME: at('cache') }
  const { stdout, stderr, status, signal } = spawnSync(process.execPath, args, { cwd: dir, env, timeout: 50_000 })
  return { out: String(stdout).trim(), err: String(stderr), end: signal ?? status }
}

describe('from the first line of the program', () => {
  const SAY_DEBUGGER = "console.log(require('node:inspector').url() === undefined ? 'closed' : 'open')"
  /** Signals are answered in order, so SIGWINCH comes after `name` has had its effect. */
  const send = (name: string, then: string) => `
    const alive = setInterval(() => {}, 1000)
    process.once('SIGWINCH', () => { ${then}; clearInterval(alive) })
    process.kill(process.pid, '${name}')
    process.kill(process.pid, 'SIGWINCH')`

  it.each(['SIGUSR1', 'SIGUSR2'])('%s opens no debugger and ends no command', (name) => {
    const code = send(name, `console.log(process.listenerCount('${name}')); ${SAY_DEBUGGER}`)
    expect(start(code)).toEqual({ out: '1\nclosed', err: '', end: 0 })
  })

  it('a debugger that an earlier SIGUSR1 has opened is closed, and stays closed', () => {
    const before = "process.kill(process.pid, 'SIGUSR1'); while (require('node:inspector').url() === undefined);"
    const code = `${SAY_DEBUGGER}; setTimeout(() => setImmediate(() => ${SAY_DEBUGGER}))`
    expect(start(code, { before })).toMatchObject({ out: 'closed\nclosed', end: 0 })
  })

  it('a debugger that was asked for stays open', () => {
    expect(start(SAY_DEBUGGER, { flags: ['--inspect'] })).toMatchObject({ out: 'open', end: 0 })
  })

  it.each(['SIGQUIT', 'SIGXCPU'])('%s ends a command without a core file', (name) => {
    expect(start(`setInterval(() => {}, 1000); process.kill(process.pid, '${name}')`).end).toBe('SIGTERM')
  })

  it('SIGHUP spares a node that has no terminal, and no other command', () => {
    const ends = ['run', 'join', 'status'].map((command) => start(send('SIGHUP', ''), { command }).end)
    expect(ends).toEqual([0, 0, 'SIGHUP'])
  })
})

it('a node that has a cache adds to it only after a minute, when it has caught up', () => {
  const before = "globalThis.setTimeout = (keep, ms) => ({ unref: () => keep.name === 'keep' && console.log(ms) })"
  const waitMs = () => Number(start('', { before, command: 'run' }).out)
  expect([waitMs(), waitMs()]).toEqual([10_000, 60_000])
})

describe('a bad cache costs one slow start', () => {
  const WATCH = `
    const vm = require('node:vm')
    vm.Script = class extends vm.Script {
      constructor(source, options) {
        super(source, options)
        console.log(options.cachedData === undefined ? 'slow' : this.cachedDataRejected ? 'rejected' : 'quick')
      }
    };`
  const speed = (change = '') => start('', { before: WATCH + change }).out
  const pretend = (owner: string, name: string, value: string) =>
    `Object.defineProperty(${owner}, '${name}', { value: ${value} })`
  const FUTURE = new Date('2100-01-01')

  it.each([
    ['release', pretend('process.versions', 'node', "'99.0.0'")],
    ['patch of V8', pretend('process.versions', 'v8', "process.versions.v8 + '1'")],
    ['architecture', pretend('process', 'arch', "'riscv64'")]
  ])('after a change to another %s, and the earlier cache stays good', (_, change) => {
    expect([speed(), speed(change), speed(change), speed()]).toEqual(['slow', 'slow', 'quick', 'quick'])
  })

  it('after another build of the same release was installed in the same place', () => {
    const change = pretend('process', 'execPath', JSON.stringify(at('node')))
    writeFileSync(at('node'), 'one build')
    speed(change)
    writeFileSync(at('node'), 'another build')
    expect([speed(change), speed(change)]).toEqual(['slow', 'quick'])
  })

  const flip = (file: string): void => {
    const bytes = readFileSync(file)
    const middle = bytes.length >> 1
    bytes.writeUInt8(bytes.readUInt8(middle) ^ 1, middle)
    writeFileSync(file, bytes)
  }
  const DAMAGES: Record<string, (file: string) => void> = {
    'is truncated': (file) => writeFileSync(file, readFileSync(file).subarray(0, 100)),
    'has a flipped bit': flip,
    'is damaged and dated in the future': (file) => {
      flip(file)
      utimesSync(file, FUTURE, FUTURE)
    },
    'is a named pipe': (file) => {
      rmSync(file)
      execFileSync('mkfifo', [file])
    }
  }

  it.each(Object.entries(DAMAGES))('when it %s', (_, damage) => {
    speed()
    damage(at('program', readdirSync(at('program')).find((name) => name !== 'main.cjs') as string))
    expect([speed(), speed()]).toEqual(['slow', 'quick'])
  })

  it('when the folder is full of other caches that are dated in the future', () => {
    for (let index = 0; index < 8; index++) {
      const file = at('program', `main.compiled-node-${index}`)
      writeFileSync(file, '')
      utimesSync(file, FUTURE, FUTURE)
    }
    expect([speed(), speed()]).toEqual(['slow', 'quick'])
  })
})
