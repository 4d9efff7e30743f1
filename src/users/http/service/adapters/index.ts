/** Serves a program with the http adapter at its own paths. */
import type { Logger } from 'pino'
import type { Header } from '../../../../adapters/http/message.ts'
import type { Signer } from '../../../../base/crypto/index.ts'
import { BoundedMap } from '../../../../base/util/collections/index.ts'
import { replicasDir, type SharedState } from '../../../../storage/state/index.ts'
import type { HttpFallback } from '../../types.ts'
import { SpooledResponses } from './spooled-responses.ts'
import { vouchFor } from './stand-ins.ts'
import { createAdapterFallback } from './web-adapter.ts'
import { WritingReads } from './writing-reads.ts'

const STAND_INS_MAX = 4096

interface Parts extends Omit<Parameters<typeof createAdapterFallback>[0], 'nameCaller' | 'spooled' | 'writing'> {
  signer: Signer
  isValidator(): boolean
  state: SharedState
  log: Logger
}

export function createAdapterService({ signer, isValidator, state, log, ...parts }: Parts): HttpFallback {
  // An address always gets the same header, whose signature is too costly to make for each page.
  const standIns = new BoundedMap<string, Header>(STAND_INS_MAX)
  return createAdapterFallback({
    ...parts,
    nameCaller: (address) => (isValidator() ? [standIns.touch(address, () => vouchFor(signer, address))] : []),
    spooled: new SpooledResponses({ ...parts.spool, folder: replicasDir(state) }),
    writing: new WritingReads(log)
  })
}
