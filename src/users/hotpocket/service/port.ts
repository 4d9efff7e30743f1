/**
 * Builds the backend of `hpport`, the TLS port on which clients written for HotPocket 0.6 connect. The protocol itself
 * is in `src/users/hotpocket`. This file connects its requests to the node's inputs, reads, status and ledger queries.
 */

import { join } from 'node:path'
import type { Logger } from 'pino'
import { LIMITS } from '../../../base/codec/index.ts'
import type { Signer } from '../../../base/crypto/index.ts'
import type { Genesis } from '../../../base/model/index.ts'
import { contractPaths } from '../../../config/index.ts'
import { patchOf } from '../../../contract/hotpocket/patch.ts'
import type { LedgerListener } from '../../../engine/api/engine.ts'
import { type HotPocketPort, readCertificate } from '../../index.ts'
import { createHotPocketProtocol } from '../protocol.ts'
import { loadOrCreateCertificate } from '../self-signed.ts'
import type { HotPocketBackend } from '../types.ts'
import { watchExpiries } from './expiry-warning.ts'
import { LedgerQueries } from './ledger-queries.ts'
import { NodeReport, type NodeReportOptions } from './node-report.ts'
import type { OutputProofs } from './output-proofs.ts'

export interface PortParts extends NodeReportOptions {
  genesis: Genesis
  signer: Signer
  proofs: OutputProofs
  log: Logger
}

export interface PreparedPort extends HotPocketPort {
  /** Notifies subscribers of each closed ledger. */
  events: LedgerListener
}

export async function preparePort(port: number, parts: PortParts): Promise<PreparedPort> {
  const { config, genesis, signer, chain, engine, reads, proofs, log } = parts
  const { cfg } = contractPaths(config.dir)
  const own = { certPath: join(cfg, 'tlscert.pem'), keyPath: join(cfg, 'tlskey.pem') }
  const tls = await (config.users.tls === null ? loadOrCreateCertificate(own, log) : readCertificate(config.users.tls))
  const report = new NodeReport(parts, proofs.audience)
  const queries = new LedgerQueries(parts)
  const noteStatus = watchExpiries(log)
  const backend: HotPocketBackend = {
    signer,
    reads,
    contract() {
      const { version, max_input_ledger_offset: offset } = patchOf(chain.agreed)
      return { id: genesis.contractId, version, unl: chain.agreed.unl, maxOffset: offset || LIMITS.forwardLedgers }
    },
    lcl: () => report.lcl(),
    stat: () => report.stat(),
    submit(sender, container, signature, onStatus) {
      const patch = patchOf(chain.agreed)
      const limits = { maxOffset: patch.max_input_ledger_offset, userBytes: patch.round_limits.user_input_bytes }
      return engine.submitHotPocketInput({ sender, container, signature, limits }, (status) => {
        noteStatus(status, chain.agreed)
        onStatus(status)
      })
    },
    query: (user, query, signal, reply) => queries.add({ user, query, signal, reply }),
    afterOutputs: (send) => proofs.afterOutputs(send)
  }
  return { port, tls, protocol: createHotPocketProtocol(backend, proofs.audience), events: report }
}
