/** Measures and limits the memory of a process together with its descendants, on Linux. */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { listDescendants } from '../../src/contract/process/process-tree.ts'

function readRollup(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/smaps_rollup`, 'latin1')
  } catch (error) {
    // The process has ended since it was listed.
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return ''
    throw error
  }
}

/**
 * Adds up the processes' own pages, and counts the mapped files of the process that has most of them. Those are mostly
 * Node.js itself, which the machine's other nodes share, so a proportional size would count too little of it.
 */
export function weighTree(pid: number): { bytes: number; count: number } {
  const rollups = listDescendants(pid, Number.POSITIVE_INFINITY).map(readRollup)
  const bytesOf = (text: string, name: string): number =>
    1024 * Number(new RegExp(`^${name}: +(\\d+)`, 'm').exec(text)?.[1] ?? 0)
  const own = rollups.reduce((sum, text) => sum + bytesOf(text, 'Pss_Anon') + bytesOf(text, 'Pss_Shmem'), 0)
  const files = Math.max(...rollups.map((text) => bytesOf(text, 'Rss') - bytesOf(text, 'Anonymous')))
  return { bytes: own + files, count: rollups.length }
}

/** A control group of version 1 or 2 that limits memory, and has no swap. */
export class LimitedGroup {
  /** Runs Node.js inside the group. */
  readonly runtime: string
  readonly #dir: string
  readonly #isUnified = existsSync('/sys/fs/cgroup/cgroup.controllers')

  /** @param scratch a folder for `runtime` */
  constructor(scratch: string, bytes: number) {
    this.#dir = join(this.#isUnified ? '/sys/fs/cgroup' : '/sys/fs/cgroup/memory', `hp-p2p-bench-${process.pid}`)
    mkdirSync(this.#dir)
    writeFileSync(join(this.#dir, this.#isUnified ? 'memory.max' : 'memory.limit_in_bytes'), String(bytes))
    const swap = join(this.#dir, this.#isUnified ? 'memory.swap.max' : 'memory.swappiness')
    if (existsSync(swap)) writeFileSync(swap, '0')
    this.runtime = join(scratch, 'limited-node')
    const script = `#!/bin/sh\necho $$ >${this.#dir}/cgroup.procs && exec '${process.execPath}' "$@"\n`
    writeFileSync(this.runtime, script, { mode: 0o755 })
  }

  get kills(): number {
    const events = readFileSync(join(this.#dir, this.#isUnified ? 'memory.events' : 'memory.oom_control'), 'latin1')
    const count = /^oom_kill (\d+)/m.exec(events)?.[1]
    if (count === undefined) throw new Error('this kernel does not count the kills of a control group')
    return Number(count)
  }

  remove(): void {
    rmdirSync(this.#dir)
  }
}
