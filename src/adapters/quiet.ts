/**
 * Waits for the adapted program's processes to become idle, to exit, or to pause.
 *
 * A program may go on working after it has responded, and its writes must be complete before the ledger ends. So the
 * adapter polls the scheduler's state of its threads, which works for any language. The program is quiet when two
 * successive polls show every thread asleep, and none has run in between.
 */

import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises'
import { runningNow } from '../sdk/node/running-clock.ts'
import { isAlive, listThreads, type Thread } from './machine.ts'
import { signalQuietly } from './program.ts'

/**
 * The first polls use no timer, because most programs are quiet within microseconds and a timer takes a millisecond.
 */
const QUICK_POLLS = 3
/** The JVM compiles in the background for many seconds after its start. */
const NEVER_WRITES = /CompilerThre/

export class Quiet {
  private readonly pids: () => number[]
  /** The threads that have been busy for a whole wait, each with its `runs` when the last wait began. */
  readonly #restless = new Map<string, string>()
  /** What the last poll has found. */
  threads: Thread[] = []

  /** @param pids lists the program's processes */
  constructor(pids: () => number[]) {
    this.pids = pids
  }

  /**
   * Waits until all threads sleep, and none has run between two polls. No work is then on its way from one thread to
   * another. Returns false if that has not happened in time.
   *
   * @param holdMs the pause between the first two polls, which catches work that waits for a very short timer
   * @param excuses a thread that has been busy for a whole wait is not awaited again until it has come to rest. That is for
   * a caller who has no other way to go on.
   */
  async wait(limitMs: number, holdMs = 0, excuses = true): Promise<boolean> {
    const endMs = runningNow() + limitMs
    const busyPolls = new Map<string, number>()
    this.#endExcuses()
    let before = this.#sample()
    for (let poll = 1; ; poll++) {
      if (holdMs > 0 || poll > QUICK_POLLS) await delay(Math.max(1, holdMs))
      else await nextTurn()
      const now = this.#sample()
      const busy = [...now].filter(([id, { isBusy, runs }]) => isBusy || before.get(id)?.runs !== runs)
      if (busy.length === 0 && now.size === before.size) return true
      for (const [id] of busy) busyPolls.set(id, (busyPolls.get(id) ?? 0) + 1)
      before = now
      // A thread that wakes often, as a runtime's monitor does, would never sleep through the hold.
      holdMs = 0
      if (runningNow() < endMs) continue
      for (const [id, count] of excuses ? busyPolls : [])
        if (poll > QUICK_POLLS && count > poll / 2) this.#restless.set(id, '')
      return false
    }
  }

  /** A thread has come to rest if it sleeps, and has not run since the last wait began. */
  #endExcuses(): void {
    for (const { id, isBusy, runs } of this.#restless.size === 0 ? [] : listThreads(this.pids())) {
      if (!isBusy && this.#restless.get(id) === runs) this.#restless.delete(id)
      else if (this.#restless.has(id)) this.#restless.set(id, runs)
    }
  }

  #sample(): Map<string, Thread> {
    this.threads = listThreads(this.pids()).filter(
      ({ id, name }) => !this.#restless.has(id) && !NEVER_WRITES.test(name)
    )
    return new Map(this.threads.map((thread) => [thread.id, thread]))
  }
}

/** Returns false if a process is still alive after this time. */
export async function awaitEnd(pids: () => number[], limitMs: number): Promise<boolean> {
  const endMs = runningNow() + limitMs
  while (pids().some(isAlive)) {
    if (runningNow() >= endMs) return false
    await delay(2)
  }
  return true
}

/**
 * Kills processes, and waits until they are gone. With a grace period they get SIGTERM first, so that they can save.
 * Returns false if one had to be killed.
 */
export async function endProcesses(pids: () => number[], graceMs: number): Promise<boolean> {
  if (graceMs > 0) for (const pid of pids()) signalQuietly(pid, 'SIGTERM')
  if (await awaitEnd(pids, graceMs)) return true
  for (let left = pids(); left.some(isAlive); left = pids()) {
    for (const pid of left) signalQuietly(pid, 'SIGKILL')
    await delay(1)
  }
  return false
}

/** Pauses the processes with SIGSTOP, runs `work`, and lets them continue. */
export async function whileStopped<Result>(pids: number[], work: () => Result): Promise<Result> {
  for (const pid of pids) signalQuietly(pid, 'SIGSTOP')
  try {
    for (let poll = 0; !listThreads(pids).every(({ isStopped }) => isStopped); poll++) {
      await (poll < QUICK_POLLS ? nextTurn() : delay(1))
      // The node continues all processes when an execution begins.
      for (const pid of pids) signalQuietly(pid, 'SIGSTOP')
    }
    return work()
  } finally {
    for (const pid of pids) signalQuietly(pid, 'SIGCONT')
  }
}
