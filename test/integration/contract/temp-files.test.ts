import {
  constants,
  fchmodSync,
  fstatSync,
  openSync,
  readdirSync,
  readFileSync,
  writeFileSync,
  writeSync
} from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { type Libc, loadLibc } from '../../../src/base/system/libc.ts'
import { FdListChannels } from '../../../src/contract/fdlist/channels.ts'
import { OutputFiles } from '../../../src/contract/fdlist/output-files.ts'
import { DEFAULT_LIMITS } from '../../../src/contract/index.ts'
import type { RunContext } from '../../../src/contract/run/types.ts'
import { chooseTempDir, closeQuietly, readWhole, TempFiles } from '../../../src/contract/temp-files.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'
import { makeDir, makeExecution, NODE, onCleanup } from '../../unit/contract/helpers.ts'

describe('TempFiles', () => {
  it.each([true, false])('leaves nothing in the directory; nameless: %s', (nameless) => {
    const dir = makeDir()
    const files = new TempFiles(dir, {}, nameless)
    const output = files.openAppend()
    const content = files.openContent([Buffer.from('one '), Buffer.from('two')])
    onCleanup(() => [output, content].forEach(closeQuietly))
    expect(readdirSync(dir)).toEqual([])
    expect(fstatSync(output).mode & 0o777).toBe(0o600)
    writeSync(output, 'a')
    writeSync(output, 'b')
    expect(Buffer.from(readWhole(output)).toString()).toBe('ab')
    expect(readFileSync(content, 'utf8')).toBe('one two')
    expect(() => writeSync(content, 'x')).toThrow(/EBADF/)
  })

  it('lets nobody add to what it hands out to be read', NEEDS_LINUX, () => {
    const content = new TempFiles(makeDir(), loadLibc()).openContent([Buffer.from('one')])
    onCleanup(() => closeQuietly(content))
    const again = openSync(`/proc/self/fd/${content}`, 'r+')
    onCleanup(() => closeQuietly(again))
    expect(() => writeSync(again, 'more')).toThrow(/EPERM/)
    expect(readFileSync(content, 'utf8')).toBe('one')
  })

  it('reads a file that its writer has asked for direct access to', NEEDS_LINUX, ({ skip }) => {
    const path = join(makeDir(), 'file')
    writeFileSync(path, 'seven b')
    let fd: number
    try {
      fd = openSync(path, constants.O_RDWR | constants.O_DIRECT)
    } catch (error) {
      skip((error as NodeJS.ErrnoException).code === 'EINVAL', 'this file system has no direct I/O')
      throw error
    }
    onCleanup(() => closeQuietly(fd))
    expect(Buffer.from(readWhole(fd)).toString()).toBe('seven b')
  })

  it('uses memory when it has the room', NEEDS_LINUX, () => {
    expect(chooseTempDir(Number.MAX_SAFE_INTEGER)).not.toBe('/dev/shm')
  })
})

describe('OutputFiles', NEEDS_LINUX, () => {
  it('uses a file again when it is as it was made and nobody else can have it', () => {
    const outputs = new OutputFiles(new TempFiles(makeDir()), loadLibc())
    onCleanup(() => outputs.close())
    const give = (areFree: boolean, use: (fd: number) => void = () => {}): boolean => {
      const output = outputs.open()
      use(output.fd)
      expect(outputs.finish(output)).toBe(fstatSync(output.fd).size)
      outputs.giveBack([output], areFree)
      // The lowest free number may be the same again; a file that was closed is another one.
      const next = outputs.open()
      const isSame = next === output
      outputs.giveBack([next], false)
      return isSame
    }
    expect(give(true)).toBe(true)
    expect(give(false)).toBe(false)
    expect(give(true, (fd) => writeSync(fd, 'x'))).toBe(false)
    expect(give(true, (fd) => fchmodSync(fd, 0))).toBe(false)
  })

  it('shrinks the file pool after a smaller execution', () => {
    const outputs = new OutputFiles(new TempFiles(makeDir()), loadLibc())
    onCleanup(() => outputs.close())
    const count = () => readdirSync('/proc/self/fd').length
    const before = count()
    const play = (users: number) => {
      const open = Array.from({ length: users }, () => outputs.open())
      for (const output of open) outputs.finish(output)
      outputs.giveBack(open, true)
    }
    play(300)
    expect(count()).toBe(before + 300)
    outputs.giveBack([], true)
    expect(count()).toBe(before + 300)
    play(3)
    expect(count()).toBe(before + 67)
  })
})

it('a list of users that could not be written leaves the descriptors of others alone', NEEDS_LINUX, () => {
  const full = (): void => {
    throw new Error('ENOSPC: no space left on device')
  }
  const files = new TempFiles(makeDir(), { ...(loadLibc() as Libc), seal: full })
  const outputs = new OutputFiles(files, loadLibc())
  const tools = { libc: loadLibc(), files, outputs, stdout: { open: () => 1 }, stderr: { open: () => 2 } }
  const context = {
    options: { publicKey: NODE },
    tools,
    spec: { limits: DEFAULT_LIMITS },
    execution: makeExecution([])
  }
  const channels = new FdListChannels(context as unknown as RunContext)
  expect(() => channels.fill()).toThrow('ENOSPC')
  // They get the two numbers that have just become free.
  const others = [openSync('/dev/null', 'r'), openSync('/dev/null', 'r')]
  onCleanup(() => others.forEach(closeQuietly))
  channels.close()
  for (const other of others) expect(fstatSync(other).isCharacterDevice()).toBe(true)
})
