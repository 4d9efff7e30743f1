/** Sets up the lab for one topology, runs its story and the check of its predictions, and cleans up. */
import { mkdtemp, realpath, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Internet } from './internet.ts'
import { Predictions, type Tally } from './predictions.ts'
import { Story, type StoryOptions } from './story.ts'
import type { Topology } from './topology.ts'

/** Rejects with the first thing that contradicts the oracle. */
export async function playTopology(topology: Topology, options: StoryOptions = {}): Promise<Tally | null> {
  const internet = await Internet.create()
  const dir = await realpath(await mkdtemp(join(tmpdir(), 'hp-nat-lab-')))
  const story = new Story(internet, dir, topology, options)
  try {
    await story.play()
    return options.checksPredictions ? await new Predictions(story).check() : null
  } catch (error) {
    throw new Error(`${(error as Error).message}\n${await story.describe()}`, { cause: error })
  } finally {
    await internet.destroy()
    if (process.env.HP_P2P_KEEP === undefined) await rm(dir, { recursive: true, force: true, maxRetries: 3 })
  }
}
