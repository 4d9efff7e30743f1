/**
 * Helpers for the genesis, which is the contract id, first config and initial state that identify a network. They create
 * it, summarize it for the handshake with peers, and compare the stored one with hp.cfg.
 */

import { configHashOf } from '../../base/codec/index.ts'
import { taggedHash } from '../../base/crypto/index.ts'
import type { ConsensusConfig, Genesis, Hash } from '../../base/model/index.ts'
import type { SelfDescription } from '../../network/index.ts'

/** A node sends this description in its hello, so that a peer can explain how two networks differ. */
export type NetworkDescription = Omit<SelfDescription, 'role' | 'seq' | 'lcl'>

export function describeNetwork(genesis: Genesis): NetworkDescription {
  const { config } = genesis
  const { unl, threshold, roundtimeMs, minRoundtimeMs, ...limits } = config
  const unlHash = taggedHash('hp-p2p/unl/1', Buffer.from([...unl].sort().join(''), 'hex'))
  return {
    contractId: genesis.contractId,
    unlHash,
    configHash: configHashOf(config),
    genesisStateRoot: genesis.stateRoot,
    threshold,
    roundtimeMs,
    minRoundtimeMs,
    limitsHash: taggedHash('hp-p2p/limits/1', Buffer.from(JSON.stringify(Object.entries(limits).sort())))
  }
}

/** Returns the key of hp.cfg that differs from the stored genesis, or null if the two agree. */
export function findGenesisDifference(stored: Genesis, contractId: string, config: ConsensusConfig): string | null {
  if (stored.contractId !== contractId) return 'contractid'
  const names: [keyof ConsensusConfig, string][] = [
    ['threshold', 'threshold'],
    ['roundtimeMs', 'roundtime'],
    ['minRoundtimeMs', 'minroundtime'],
    ['wireVersion', 'wireversion'],
    ['strictAnswers', 'strictanswers'],
    ['interface', 'interface'],
    ['signedOnly', 'unsignedinputs'],
    ['patchSalt', 'patchsalt'],
    ['patch', 'binary, binargs or patch']
  ]
  if ([...stored.config.unl].sort().join() !== [...config.unl].sort().join()) return 'unl'
  for (const [key, name] of names) if (stored.config[key] !== config[key]) return name
  return configHashOf(stored.config) === configHashOf(config) ? null : 'a limit'
}

export function createGenesis(contractId: string, config: ConsensusConfig, stateRoot: Hash): Genesis {
  return { contractId, config: { ...config, unl: [...config.unl].sort() }, stateRoot }
}
