/**
 * The checks that a closed ledger must pass before a node trusts it, whether it comes from a peer, a file or the node's
 * own disk: its hashes, its link to the ledger before, and its certificate. Each returns a description of the first
 * problem, or null. See protocols/ledger.md, "LedgerRecord".
 */

import {
  configHashOf,
  EMPTY_OUTPUTS_ROOT,
  inputsHashOf,
  ledgerHashOf,
  retryHashOf,
  usersHashOf
} from '../../base/codec/index.ts'
import type { Verify } from '../../base/crypto/keys.ts'
import type { Certificate, ConsensusConfig, Hash, Ledger, LedgerHeader } from '../../base/model/index.ts'
import { wireOf } from '../../base/model/wire.ts'
import { separatesOutputs } from '../../consensus/close-ledger.ts'
import { quorumOf } from '../../consensus/quorum.ts'
import { mayCloseUnanimously } from '../../consensus/unanimity.ts'
import { checkCertificateSignatures } from './certificate.ts'
import { type AcceptedRecoveries, checkRecoveryLedger, NO_RECOVERIES } from './recovery.ts'

/** Header and hash of a ledger. */
export interface LedgerLink {
  header: LedgerHeader
  hash: Hash
}

/** Checks the hash against the header, and the header against the body. Returns the problem, or null. */
export function checkBody(ledger: Ledger): string | null {
  return ledgerHashOf(ledger.header) === ledger.hash ? checkContent(ledger) : 'hash is not that of the header'
}

/** Checks the header against the body. Returns the problem, or null. */
export function checkContent({ header, users, inputs, retry, config }: Ledger): string | null {
  if (usersHashOf(users) !== header.usersHash) return 'users are not those of the header'
  if (inputsHashOf(inputs) !== header.inputsHash) return 'inputs are not those of the header'
  if ((retry && retryHashOf(retry)) !== header.retry?.hash) return 'waiting inputs are not those of the header'
  if (config !== null && configHashOf(config) !== header.result.configHash) return 'config is not that of the header'
  return null
}

/** Checks that a ledger carries a config exactly if its header changes the config. Returns the problem, or null. */
export function checkLedgerConfig(ledger: Ledger, previous: LedgerLink): string | null {
  const changes = ledger.header.result.configHash !== previous.header.result.configHash
  if (changes && ledger.config === null) return 'it changes the config, and the new one is not in it'
  return !changes && ledger.config !== null ? 'it has a config, and does not change it' : null
}

/** Checks that `header` follows `previous`. Returns the problem, or null. */
export function checkLedgerLink(header: LedgerHeader, previous: LedgerLink): string | null {
  if (header.networkId !== previous.header.networkId) return `networkId ${header.networkId} belongs to another network`
  if (header.seq !== previous.header.seq + 1) return `seq ${header.seq} does not follow ${previous.header.seq}`
  if (header.prevHash !== previous.hash)
    return `prevHash ${header.prevHash} is not the previous ledger ${previous.hash}`
  if (header.timeMs <= previous.header.timeMs) return `time ${header.timeMs} is not after ${previous.header.timeMs}`
  return null
}

/** Checks that a ledger drops outputs only where the previous ledger's `config` allows it. Returns the problem, or null. */
function checkAgreedResult({ result }: LedgerHeader, config: ConsensusConfig): string | null {
  if (result.status !== 'state-only') return null
  if (!separatesOutputs(config)) return 'it agrees on a state without its outputs, which its config does not allow'
  return result.outputsRoot === EMPTY_OUTPUTS_ROOT ? null : 'it drops the outputs, and names some'
}

/**
 * Checks that `certificate` closes the ledger under the previous ledger's `config`, or that the ledger is an accepted
 * recovery. Returns the problem, or null.
 */
export function checkClosing(
  link: LedgerLink & Partial<Pick<Ledger, 'config'>>,
  certificate: Certificate,
  config: ConsensusConfig,
  recoveries: AcceptedRecoveries = NO_RECOVERIES,
  verify?: Verify
): string | null {
  const { header, hash } = link
  if (certificate.seq !== header.seq) return `certificate is for seq ${certificate.seq}`
  if (certificate.hash !== hash) return `certificate is for ledger ${certificate.hash}`
  const next = link.config ?? config
  if (next.recoveredAt !== config.recoveredAt) return checkRecoveryLedger(link, next, certificate, recoveries)
  if (certificate.isUnanimous && !mayCloseUnanimously(header, config, wireOf(config)))
    return 'certificate consists of prevotes, which cannot close this ledger'
  const q = quorumOf(config.unl.length, config.threshold)
  return checkCertificateSignatures(certificate, config.unl, q, header.networkId, verify)
}

/**
 * The complete check of a ledger from a peer. Returns the reason why it may not follow `previous`, or null.
 *
 * @param config the config that `previous` agreed on
 */
export function checkClosedLedger(
  ledger: Ledger,
  certificate: Certificate,
  previous: LedgerLink,
  config: ConsensusConfig,
  recoveries: AcceptedRecoveries = NO_RECOVERIES,
  verify?: Verify
): string | null {
  return (
    checkBody(ledger) ??
    checkLedgerLink(ledger.header, previous) ??
    checkLedgerConfig(ledger, previous) ??
    checkAgreedResult(ledger.header, config) ??
    checkClosing(ledger, certificate, config, recoveries, verify)
  )
}
