/**
 * A HotPocket contract requests a config change by editing patch.cfg. `hp-p2p replay` uses this file to check that the
 * replayed execution requests the change that the network then adopted. Operators can change validators and numeric
 * settings too, so not every difference means that the replay has diverged.
 */

import type { ConsensusConfig } from '../../../base/model/index.ts'
import { patchOf, settingsOf } from '../../../contract/hotpocket/patch.ts'
import { escapeText } from '../../../storage/compare/index.ts'

const SHOWN_MAX = 8

export interface ConfigComparison {
  /** Operators can overrule the validators and numbers that a contract asks for, and ledgers do not keep their approvals. */
  verdict: 'same' | 'differs' | 'overruled'
  lines: string[]
  /** The network changed a field that the contract left alone and that operators can change. */
  hasOtherChanges: boolean
}

/** Compares the patch.cfg that an execution left with the one that the next ledger put in force. */
export function compareConfigs(
  before: ConsensusConfig,
  own: ConsensusConfig,
  agreed: ConsensusConfig
): ConfigComparison {
  if (before.interface !== 'hotpocket' || own === agreed) return { verdict: 'same', lines: [], hasOtherChanges: false }
  const old = fieldsOf(before)
  const asked = fieldsOf(own)
  const got = fieldsOf(agreed)
  const contractOnly = new Map([own, agreed].flatMap((config) => flatten(settingsOf(config))))
  const differing = [...new Set([...asked.keys(), ...got.keys()])].filter((name) => asked.get(name) !== got.get(name))
  const unmet = differing.filter((name) => contractOnly.has(name) || asked.get(name) !== old.get(name))
  const lines = unmet
    .slice(0, SHOWN_MAX)
    .flatMap((name) => [
      `patch.cfg differs in ${name}`,
      `  the replay: ${asked.get(name) ?? 'absent'}`,
      `  agreed:     ${got.get(name) ?? 'absent'}`
    ])
  let verdict: ConfigComparison['verdict'] = 'same'
  if (own.patch !== agreed.patch) verdict = 'differs'
  else if (unmet.length > 0) verdict = 'overruled'
  return {
    verdict,
    lines: lines.map((line) => escapeText(line)),
    hasOtherChanges: unmet.length < differing.length
  }
}

/** Each validator is a field of its own, because an approval adds or removes one at a time. */
function fieldsOf(config: ConsensusConfig): Map<string, string> {
  const { unl, ...others } = patchOf(config)
  return new Map([...flatten(others), ...unl.map((key) => [`unl.${key}`, 'listed'] as const)])
}

function flatten(section: object, prefix = ''): [string, string][] {
  return Object.entries(section).flatMap(([name, value]): [string, string][] =>
    typeof value === 'object' ? flatten(value, `${prefix}${name}.`) : [[prefix + name, JSON.stringify(value)]]
  )
}
