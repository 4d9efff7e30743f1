import { escapeText } from '../../compare/compare.js'
import { patchOf, settingsOf } from '../../contract/hotpocket/patch.js'
import type { ConsensusConfig } from '../../model/index.js'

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
  const [old, asked, got] = [fieldsOf(before), fieldsOf(own), fieldsOf(agreed)]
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
  return {
    verdict: own.patch !== agreed.patch ? 'differs' : unmet.length > 0 ? 'overruled' : 'same',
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
