import { DEFAULT_READS } from '../users/limits.js'
import { integerKey, wordKey } from './specs.js'

/** The keys of hp.cfg for read-only runs of the contract. */
export const readKeys = {
  reads: wordKey({
    words: ['auto', 'on', 'off'],
    fallback: DEFAULT_READS.mode,
    doc: 'Serve reads: `on`, `off`, or `auto` (for `fdlist` contracts only in a sandbox without network).'
  }),
  concurrentreads: integerKey({
    min: 1,
    max: 32,
    fallback: DEFAULT_READS.concurrency,
    unit: 'a number of reads',
    doc: 'Simultaneous reads. Each has an execution’s limits, and may copy the state.'
  }),
  readtimeout: integerKey({
    min: 100,
    max: 600_000,
    fallback: DEFAULT_READS.timeoutMs,
    unit: 'a number of milliseconds',
    doc: 'Wall time limit per read, ms. `exectimeout` applies too.'
  })
}
