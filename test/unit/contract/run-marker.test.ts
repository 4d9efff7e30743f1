import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { buildEnvironment } from '../../../src/contract/process/command.ts'
import { readUsage } from '../../../src/contract/process/process-tree.ts'
import { RunMarker } from '../../../src/contract/process/run-marker.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'
import { isAlive, makeDir, onCleanup, until } from './helpers.ts'

interface Left {
  dir: string
  env: Record<string, string>
  marker: RunMarker
  /** The process that the note names. */
  leader: ChildProcess & { pid: number }
  /** Its child. */
  pid: number
  note: () => string
  /** What a later run of the node makes of it. */
  clear: (text?: string) => Promise<boolean>
}

/** A contract that runs, with a child, in the node directory, and the note of it. */
async function leave({ isContract = true } = {}): Promise<Left> {
  const dir = makeDir()
  mkdirSync(join(dir, 'log'))
  const env = buildEnvironment(dir)
  const marker = new RunMarker(join(dir, 'log'))
  onCleanup(() => marker.close())
  const leader = spawn('/bin/sh', ['-c', 'sleep 100 & echo $!; read end'], {
    cwd: dir,
    env: isContract ? env : { ...env, HOME: '/' },
    detached: true,
    stdio: ['pipe', 'pipe', 'ignore']
  }) as unknown as Left['leader']
  const pid = Number(String((await once(leader.stdout as NodeJS.ReadableStream, 'data'))[0]))
  onCleanup(() => {
    for (const each of [pid, leader.pid]) if (isAlive(each)) process.kill(each, 'SIGKILL')
  })
  marker.set(leader.pid)
  const path = join(dir, 'log', 'contract.pid')
  const clear = async (text?: string) => {
    if (text !== undefined) writeFileSync(path, text)
    const later = new RunMarker(join(dir, 'log'))
    onCleanup(() => later.close())
    return await later.clearLeftovers(env)
  }
  return { dir, env, marker, leader, pid, note: () => readFileSync(path, 'latin1'), clear }
}

async function endLeader({ leader }: Left): Promise<void> {
  leader.stdin?.end('\n')
  await once(leader, 'exit')
}

describe('what a killed node has left behind', NEEDS_LINUX, () => {
  it('is ended, with the contract and when only a child of it is left', async () => {
    const whole = await leave()
    expect(await whole.clear()).toBe(true)
    await until(() => ![whole.leader.pid, whole.pid].some(isAlive))
    expect(whole.note().trim()).toBe('')
    const half = await leave()
    await endLeader(half)
    expect(await half.clear()).toBe(true)
    expect(isAlive(half.pid)).toBe(false)
  })

  it('is ended after an update, whose earlier version wrote less', async () => {
    const left = await leave()
    expect(await left.clear(`${left.leader.pid} ${readUsage(left.leader.pid)?.startTicks}`)).toBe(true)
    await until(() => ![left.leader.pid, left.pid].some(isAlive))
  })

  it('is not taken for others who have come to its number since', async () => {
    const other = await leave({ isContract: false })
    const { pid } = other.leader
    const ticks = readUsage(pid)?.startTicks as number
    const own = other.note()
    const ofOtherBoot = own.replace(/ [\da-f]{8}-/, ' 00000000-')
    const ofOtherContainer = own.replace(/\[\d+\]/, '[1]')
    expect(new Set([own, ofOtherBoot, ofOtherContainer]).size).toBe(3)
    const notes = [ofOtherBoot, ofOtherContainer, `${pid} ${ticks}`, `${pid} ${ticks - 1}`, own.replace(/ \d+/, ' 1')]
    for (const note of notes) expect(await other.clear(note), note).toBe(false)
    await endLeader(other)
    // Works in the node directory, as a node does that was started there.
    for (const note of [own, `${pid} 1`]) expect(await other.clear(note), note).toBe(false)
    expect(isAlive(other.pid)).toBe(true)
  })
})
