import { tmpdir } from 'node:os'
import type { AdapterOptions } from '../../src/adapters/options.ts'
import type { AdapterParts } from '../../src/users/http/service/adapters/messages.ts'
import { SpooledResponses } from '../../src/users/http/service/adapters/spooled-responses.ts'
import { WritingReads } from '../../src/users/http/service/adapters/writing-reads.ts'

const DISK = { folder: tmpdir(), spareBytes: () => Number.POSITIVE_INFINITY }

/** What the node's route to an http adapter with these options needs, beside the node. */
export const adapterParts = (options: Partial<AdapterOptions> = {}): Omit<AdapterParts, 'node' | 'calls'> => ({
  findOptions: async () => options,
  integrations: { send: () => Promise.reject(new Error('this test has no integrations')) },
  spool: DISK,
  spooled: new SpooledResponses({ ...DISK, folder: '/nonexistent' }),
  server: { isRunning: () => false, isAlone: () => false, localOutputsOf: () => [] },
  nameCaller: () => [],
  writing: new WritingReads({ warn: () => {}, info: () => {} })
})
