import { CONFIG_KEY_NAMES, CONFIG_KEYS, type ConfigKey } from '../../src/config/keys.ts'
import type { JsonFragment, KeySpec } from '../../src/config/specs.ts'

/** The JSON schema (draft 2020-12) of hp.cfg, as it lies in cfg/hp.cfg.schema.json. */
export function createConfigSchema(): JsonFragment {
  const properties: JsonFragment = { $schema: { type: 'string', description: 'Where an editor finds this schema.' } }
  const required: ConfigKey[] = []
  for (const name of CONFIG_KEY_NAMES) {
    const spec = CONFIG_KEYS[name] as KeySpec<unknown>
    const fallback = spec.fallback === undefined ? {} : { default: spec.fallback }
    properties[name] = { description: spec.doc, ...spec.json, ...fallback }
    // The key pair may come from a file of its own.
    if (spec.fallback === undefined && name !== 'pubkey' && name !== 'seckey') required.push(name)
  }
  return {
    $schema: 'https://json-schema.org/draft/2020-12/schema',
    title: 'hp.cfg',
    description: 'Configuration of one node, stored as cfg/hp.cfg in its node directory.',
    type: 'object',
    additionalProperties: false,
    required,
    properties
  }
}
