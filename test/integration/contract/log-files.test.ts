import { execFileSync } from 'node:child_process'
import {
  chownSync,
  constants,
  fchmodSync,
  mkdirSync,
  openSync,
  readFileSync,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
  writeSync
} from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { LogFile } from '../../../src/contract/log-files.ts'
import { RunMarker } from '../../../src/contract/process/run-marker.ts'
import { closeQuietly } from '../../../src/contract/temp-files.ts'
import { makeDir, onCleanup } from '../../unit/contract/helpers.ts'
import { becomeOtherUser, OTHER_USER } from './other-user.ts'

describe('LogFile', () => {
  it('follows no link that the contract put in its place', () => {
    const dir = makeDir()
    const victim = join(dir, 'victim')
    writeFileSync(victim, 'safe')
    mkdirSync(join(dir, 'log'))
    symlinkSync(victim, join(dir, 'log', 'x.log'))
    const log = new LogFile(join(dir, 'log'), 'x.log', 100, 2)
    onCleanup(() => log.close())
    writeSync(log.open(), 'text')
    expect(readFileSync(victim, 'utf8')).toBe('safe')
    expect(readFileSync(join(dir, 'log', 'x.log'), 'utf8')).toBe('text')
  })

  it('is recreated when the contract took the right to write it away', () => {
    const dir = makeDir()
    chownSync(dir, OTHER_USER, -1)
    becomeOtherUser()
    const open = () => new LogFile(dir, 'log', 1000, 2)
    const before = open()
    fchmodSync(before.open(), 0)
    before.close()
    const after = open()
    writeSync(after.open(), 'text')
    after.close()
    expect(readFileSync(join(dir, 'log'), 'utf8')).toBe('text')
  })

  it('waits for no named pipe in its place, nor does the note of the running contract', async () => {
    const dir = makeDir()
    const [logPath, notePath] = [join(dir, 'x.log'), join(dir, 'contract.pid')]
    execFileSync('mkfifo', [logPath, notePath])
    // With a reader nothing waits, whatever the node does.
    const readers = [logPath, notePath].map((path) => openSync(path, constants.O_RDONLY | constants.O_NONBLOCK))
    const log = new LogFile(dir, 'x.log', 100, 2)
    const marker = new RunMarker(dir)
    onCleanup(() => log.close())
    onCleanup(() => marker.close())
    log.open()
    marker.set(process.pid)
    expect([logPath, notePath].map((path) => statSync(path).isFile())).toEqual([true, true])
    readers.forEach(closeQuietly)
    for (const path of [logPath, notePath]) unlinkSync(path)
    execFileSync('mkfifo', [logPath, notePath])
    const next = new LogFile(dir, 'x.log', 100, 2)
    onCleanup(() => next.close())
    next.open()
    expect(statSync(logPath).isFile()).toBe(true)
    expect(await new RunMarker(dir).clearLeftovers({})).toBe(false)
  })
})
