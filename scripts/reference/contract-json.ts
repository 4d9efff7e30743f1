import { OPTION_ROWS } from '../../src/adapters/options.ts'
import { CONTRACT_JSON_KEYS } from '../../src/cli/project/contract-json.ts'
import { isNeed, NEED_KEYS, SETTING_KEYS } from '../../src/config/program-settings.ts'
import { readPropertyDocs, requireDoc } from './exports.ts'
import { showDefault, table } from './markdown.ts'

function describeKeys(): string {
  const docs = readPropertyDocs('cli/project/contract-json.ts', 'ContractJson')
  for (const [key, { doc }] of SETTING_KEYS) docs.set(key, doc)
  const keys = new Set([...docs.keys(), ...CONTRACT_JSON_KEYS].filter((key) => !isNeed(key)))
  const rows = [...keys].map((key) => [`\`${key}\``, requireDoc(docs, key)])
  return table(['Key', 'Meaning'], rows)
}

function describeAdapterOptions(): string {
  const docs = readPropertyDocs('adapters/options.ts', 'OPTIONS')
  const rows = [...OPTION_ROWS]
    .filter(([, { isInternal }]) => !isInternal)
    .map(([name, row]) => [
      `\`${name}\``,
      row.adapter ?? 'both',
      row.default === undefined ? '' : showDefault(row.default),
      row.range?.join(' to ') ?? '',
      requireDoc(docs, name)
    ])
  return table(['Option', 'Adapter', 'Default', 'Range', 'Meaning'], rows)
}

export function describeContractJson(): string {
  return `# contract.json

This file tells \`dev\`, \`devnet\`, \`check\`, \`new\` and \`deploy\` how to build and start [a project](../contracts.md). Only \`binary\` is required.

## Keys

${describeKeys()}

## What a program may ask for

These keys ask for network access, for paths, or for higher limits. They mean the same as [in hp.cfg](../reference/configuration.md#contract).
\`dev\`, \`devnet\` and \`check\` grant everything. In a real network, [each operator decides](../operation.md#grant-what-a-program-asks-for).

${NEED_KEYS.map((key) => `- \`${key}\``).join('\n')}

## Adapter options

These go into \`adapteroptions\`, for [an adapter](../adapters.md).

${describeAdapterOptions()}
`
}
