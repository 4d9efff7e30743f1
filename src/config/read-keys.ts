import { integerKey, wordKey } from './specs.ts'
import { DEFAULT_READS } from './user-limits.ts'

/** The keys of hp.cfg for read-only runs of the contract. */
export const readKeys = {
  reads: wordKey({
    words: ['auto', 'on', 'off'],
    fallback: DEFAULT_READS.mode,
    doc: 'Whether this node answers reads: `on`, `off` or `auto`. With `auto`, it runs an `fdlist` contract for a read only in a sandbox without network.'
  }),
  concurrentreads: integerKey({
    min: 1,
    max: 32,
    fallback: DEFAULT_READS.concurrency,
    unit: 'a number of reads',
    doc: 'How many reads run at once. Each has the limits of an execution, and may need its own copy of the state. With less than 900 MB of memory, the default is 2 if hp.cfg names a resident program on Node.js, or an adapter.'
  }),
  readtimeout: integerKey({
    min: 100,
    max: 600_000,
    fallback: DEFAULT_READS.timeoutMs,
    unit: 'a number of milliseconds',
    doc: 'Time after which a read is stopped, in ms. `exectimeout` applies too.'
  })
}
