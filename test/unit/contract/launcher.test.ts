import { execFileSync } from 'node:child_process'
import { closeSync, ftruncateSync, openSync, readFileSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import koffi from 'koffi'
import { pino } from 'pino'
import { describe, expect, it } from 'vitest'
import { type Libc, loadLibc } from '../../../src/base/system/libc.ts'
import { readNativeProgram } from '../../../src/base/system/native-programs.ts'
import { Launcher } from '../../../src/contract/launcher/launcher.ts'
import { DEFAULT_LIMITS } from '../../../src/contract/limits.ts'
import { listChildren, readUsage } from '../../../src/contract/process/process-tree.ts'
import { TempFiles } from '../../../src/contract/temp-files.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'
import { isAlive, makeDir, makeExecution, makeRunner, onCleanup, textOf, until } from './helpers.ts'

const libc = loadLibc() as Libc

/** Opens a launcher without a sandbox. `printed` returns the standard output of its contracts. */
function open(binary: string, args: string[] = [], calls: Partial<Libc> = {}) {
  const dir = makeDir()
  const out = openSync(join(dir, 'out'), 'w+')
  const nothing = openSync('/dev/null', 'r+')
  const program = libc.createProgram('launcher', readNativeProgram('launcher') as Buffer)
  const spec = { binary, args, dir, env: {}, limits: { ...DEFAULT_LIMITS, openFiles: 95 } }
  const tools = { libc: { ...libc, ...calls }, files: new TempFiles(dir, libc), group: null, sandbox: null }
  const launcher = new Launcher({ ...tools, log: pino({ level: 'silent' }), program, mode: 'unconfined', spec })
  onCleanup(async () => {
    await launcher.close()
    for (const fd of [out, nothing, program]) closeSync(fd)
  })
  const run = async (users: number[] = []) => {
    const contract = await launcher.start([nothing, out, out, nothing, nothing, ...users], () => {})
    return await contract.whenEnded().finally(() => contract.clear())
  }
  return { run, nothing, printed: () => readFileSync(join(dir, 'out'), 'utf8') }
}

/** Starts the launcher from a shell that runs `command` first. */
const after = (command: string): Partial<Libc> => ({
  spawn: (file, args, ...rest) => libc.spawn('/bin/sh', ['-c', `${command}; exec "$0" "$@"`, file, ...args], ...rest)
})

describe('the launcher', NEEDS_LINUX, () => {
  it('passes more descriptors than one message holds, and sets the limit of files for each execution', async () => {
    const { run, nothing, printed } = open('/bin/sh', ['-c', 'set -- /proc/$$/fd/*; echo $# $(ulimit -n; ulimit -Hn)'])
    for (const count of [0, 600, 2]) await run(new Array(count).fill(nothing))
    // The listing itself takes a descriptor.
    expect(printed()).toBe('6 100 100\n606 700 700\n8 102 102\n')
  })

  it('gives an output as new: at its start, to be appended to, without a lock', async () => {
    const script = 'grep -E "pos|flags|lock" /proc/self/fdinfo/6; echo one >&6; echo two >&6; cat /proc/self/fd/6'
    const { run, nothing, printed } = open('/bin/sh', ['-c', script])
    const output = openSync(join(makeDir(), 'output'), 'w+')
    onCleanup(() => closeSync(output))
    // An earlier contract may have left an offset beyond the end, and a lock.
    writeSync(output, 'x')
    ftruncateSync(output)
    execFileSync('flock', ['3'], { stdio: ['ignore', 'ignore', 'inherit', output] })
    await run([nothing, output])
    // The flags end in O_APPEND and O_RDWR. The digits before depend on the machine.
    expect(printed()).toMatch(/^pos:\s0\nflags:\s0[0-7]*2002\none\ntwo\n$/)
  })

  it('runs a script that names no interpreter, as a shell does', async () => {
    const script = join(makeDir(), 'script')
    writeFileSync(script, 'echo "$1 $#"', { mode: 0o755 })
    const { run, printed } = open(script, ['one', 'two'])
    expect(await run()).toEqual({ exitCode: 0, signal: null })
    expect(printed()).toBe('one 2\n')
  })

  it('says why the program could not be started', async () => {
    expect(String(await open('/nowhere/program').run())).toContain('(ENOENT)')
    expect(String(await open(makeDir()).run())).toContain('(EACCES)')
  })

  it.each([
    ['it may not have as many descriptors', 'ulimit -n 200', 'EMFILE'],
    ['a descriptor would not get the number that the contract was told', 'exec 8</dev/null', 'EBADF']
  ])('starts nothing when %s', async (_, command, code) => {
    const { run, nothing, printed } = open('/bin/echo', ['started'], after(command))
    await expect(run(new Array(600).fill(nothing))).rejects.toMatchObject({ code })
    expect(printed()).toBe('')
  })

  it.each([0, 1])('ends without starting anything when the node is gone after %i messages', async (count) => {
    let left = count
    const send: Libc['send'] = (fd, ...rest) => {
      if (left-- > 0) return libc.send(fd, ...rest)
      koffi.load(null).func('int shutdown(int fd, int how)')(fd, 2)
      return 'closed'
    }
    const { run, nothing, printed } = open('/bin/echo', ['started'], { send })
    await expect(run(new Array(600).fill(nothing))).rejects.toThrow('the launcher has ended')
    expect(printed()).toBe('')
  })

  it('ends an orphan in a session of its own, even without a control group', async () => {
    const { run, printed } = open('/bin/sh', ['-c', `(setsid sh -c 'echo $$; exec sleep 100' &) | head -n 1`])
    expect(await run()).toEqual({ exitCode: 0, signal: null })
    expect(printed()).toMatch(/^\d+\n$/)
    expect(isAlive(Number(printed()))).toBe(false)
  })
})

describe('a runner without a sandbox', NEEDS_LINUX, () => {
  it('keeps its launcher, does not count it as a process of the contract, and ends it on stop', async () => {
    const runner = makeRunner('/bin/sh', { args: ['-c', 'echo $PPID >&6; exec sleep 0.1'], limits: { processes: 1 } })
    const run = async () => Number(textOf(await runner.execute(makeExecution([['x']]))))
    const launcher = await run()
    expect(readUsage(launcher)?.name).toBe('hp-launcher')
    expect(await run()).toBe(launcher)
    await runner.stop()
    expect(readUsage(launcher)).toBeNull()
  })

  it.each(['launcher', 'waiting process'])('executes exactly once after the %s was killed', async (victim) => {
    const runner = makeRunner('/bin/sh', { args: ['-c', 'echo $PPID >&6; printf x >> runs'] })
    const launcher = Number(textOf(await runner.execute(makeExecution([['x']]))))
    await until(() => listChildren(launcher).length === 1)
    const pid = victim === 'launcher' ? launcher : (listChildren(launcher)[0] as number)
    process.kill(pid, 'SIGKILL')
    await until(() => !isAlive(pid))
    expect((await runner.execute(makeExecution([['x']], 2))).reason).toBeNull()
    expect(readFileSync(join(runner.dir, 'runs'), 'utf8')).toBe('xx')
  })

  it('starts contracts directly where the launcher does not run', async () => {
    const createProgram = () => openSync('/dev/null', 'r')
    const runner = makeRunner('/bin/sh', { args: ['-c', 'cat <&5 >&6'], libc: { ...libc, createProgram } })
    expect(textOf(await runner.execute(makeExecution([['x']])))).toBe('x')
    expect(runner.starts.method).toBe('direct')
  })
})
