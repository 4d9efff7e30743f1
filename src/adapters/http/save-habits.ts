/**
 * What the adapter has learnt about the way in which its server saves. It decides how ledgers end and where GETs go, so it
 * is part of the agreed state, in a file with one word a line. That lasts until the next deploy.
 *
 * A server that saves everything at once has no such file.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { HABITS_FILE } from '../../base/model/times-file.ts'
import { orElse } from '../machine.ts'

const HABITS = [
  /** It has confirmed a write that only its memory holds, so only it can answer a GET. */
  'memory',
  /** A timer has saved after a response. */
  'timer',
  /** That timer comes long after a request that has saved something at once too. */
  'slow-timer',
  /** That timer waits for the wall clock. */
  'wall-clock',
  /** No timer saves in time, so the server must be stopped for a save. */
  'stop',
  /** That also holds for a request that has saved something at once. */
  'partly',
  /** It has saved a write at once. */
  'at-once'
] as const
export type Habit = (typeof HABITS)[number]

const SAVED_AT = 'saved-at '

const readText = (stateDir: string): string | null =>
  orElse(() => readFileSync(`${stateDir}/${HABITS_FILE}`, 'latin1'), null)

export class SaveHabits extends Set<Habit> {
  /** The time of the ledger at whose beginning a shutdown has saved. To undo that ledger would lose the save. */
  savedAtMs: number | undefined

  static read(stateDir: string): SaveHabits {
    const lines = readText(stateDir)?.split('\n') ?? []
    const habits = new SaveHabits(HABITS.filter((habit) => lines.includes(habit)))
    const savedAt = lines.find((line) => line.startsWith(SAVED_AT))
    if (savedAt !== undefined) habits.savedAtMs = Number(savedAt.slice(SAVED_AT.length))
    return habits
  }

  /** Also repairs the file, if the server has changed it. */
  write(stateDir: string): void {
    const lines: string[] = HABITS.filter((habit) => this.has(habit))
    if (this.savedAtMs !== undefined) lines.push(`${SAVED_AT}${this.savedAtMs}`)
    const text = lines.every((line) => line === 'at-once') ? null : `${lines.join('\n')}\n`
    if (text === readText(stateDir)) return
    rmSync(`${stateDir}/${HABITS_FILE}`, { recursive: true, force: true })
    if (text !== null) writeFileSync(`${stateDir}/${HABITS_FILE}`, text)
  }
}

/** The habits in this state for which an answer waits for a save. */
export const listLateHabits = (stateDir: string): Habit[] =>
  [...SaveHabits.read(stateDir)].filter((habit) => habit !== 'memory' && habit !== 'at-once')
