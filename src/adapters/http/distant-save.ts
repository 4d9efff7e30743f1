/**
 * Lets a server save whose only save is a distant timer, such as an hourly one. Other timers of that range delete what has
 * expired, so they must not run early for nothing. They run only in a restart for which a node has asked because a copy had
 * saved that way, and had saved nothing on SIGTERM (src/operator/server-rehearsals.ts).
 *
 * Invariant: that node may lie, so what the timers write is kept only if it is seen to be a save.
 */
import type { FileChanges } from '../changes.ts'
import { failLedger } from '../program.ts'
import { journalModeOf } from '../wal.ts'
import { world } from '../world.ts'
import { hashData, listData } from './data-files.ts'
import { type LateWrites, PROBE_MS } from './late-writes.ts'
import type { SentWords } from './sent-words.ts'

const STEP_MS = 15 * 60_000

/** Runs timers until `isDone`. Each step ends at its last timer, so it takes the next one too. */
export async function runTimersUntil(
  isDone: () => Promise<boolean>,
  limitMs: number,
  stepMinMs: number,
  clocks: 'monotonic' | 'both' = 'monotonic'
): Promise<void> {
  for (let ms = 0; ms < limitMs && !(await isDone());) {
    const firstMs = world.findFirstTimer(limitMs - ms)
    if (firstMs === null) return
    const stepMs = Math.max(firstMs + 1, stepMinMs)
    world.runAhead(stepMs, clocks)
    ms += stepMs
  }
}

/** Returns a test of whether the data has changed with no sign of a deletion. A database gives no such sign. */
function watchGrowth(changes: FileChanges): () => boolean {
  const [files, hash] = [listData(changes, 0n), hashData(changes)]
  if (files.some(({ path }) => journalModeOf(`${changes.root}/${path}`))) return () => false
  return () => {
    const sizes = new Map(listData(changes, 0n).map(({ path, size }) => [path, size]))
    return files.every(({ path, size }) => (sizes.get(path) ?? -1) >= size) && hashData(changes) !== hash
  }
}

/**
 * Returns true if a timer has saved the unsaved writes. Fails the execution if timers have written something else.
 *
 * @param words those of the unsaved writes
 */
export async function saveByDistantTimer(
  changes: FileChanges,
  late: LateWrites,
  words: SentWords,
  savesAtOnce: boolean
): Promise<boolean> {
  if (words.isEmpty && savesAtOnce) return false
  const findWrite = await late.watchSaves()
  const isSave = words.isEmpty ? watchGrowth(changes) : await words.watch()
  const hasSaved = async () => (await findWrite()) !== null && isSave()
  // Growth is weaker evidence than a word, so jobs that go by the wall clock must not run for it.
  await runTimersUntil(hasSaved, PROBE_MS, STEP_MS, words.isEmpty ? 'monotonic' : 'both')
  if ((await findWrite()) === null) return false
  return isSave() || failLedger('the timers of the next day have written something other than a save')
}
