/** The node's own name, and the operator's names for others. Commands read the latter from the file, without a restart. */

import { readFile } from 'node:fs/promises'
import { hostname } from 'node:os'
import type { PublicKey } from '../base/model/index.ts'
import { isNodeName, KEY_START, NODE_NAME } from '../base/model/node-name.ts'
import { replaceFile } from '../base/util/durable-file.ts'
import { contractPaths } from './paths.ts'
import { isJsonObject, type KeySpec, showValue, WrongValue, wrong } from './specs.ts'

export type NodeNames = Record<PublicKey, string>

function readName(name: unknown): string {
  if (typeof name !== 'string' || !NODE_NAME.test(name))
    throw wrong('a letter and up to 15 more letters, digits or . _ -, all in ASCII', name)
  if (KEY_START.test(name)) throw new WrongValue(`must not look like the start of a key, as ${showValue(name)} does`)
  return name
}

function readNames(value: unknown): NodeNames {
  if (!isJsonObject(value)) throw wrong('an object of public keys and names', value)
  const names: NodeNames = {}
  for (const [key, given] of Object.entries(value)) {
    if (!/^[0-9a-f]{64}$/i.test(key))
      throw new WrongValue(`must map public keys to names; ${showValue(key)} is not a key`)
    const name = readName(given)
    if (Object.values(names).includes(name)) throw new WrongValue(`must differ; two keys are named ${showValue(name)}`)
    names[key.toLowerCase()] = name
  }
  return names
}

export const namesKey: KeySpec<NodeNames> = {
  read: readNames,
  json: {
    type: 'object',
    propertyNames: { pattern: '^[0-9a-fA-F]{64}$' },
    additionalProperties: { type: 'string', pattern: NODE_NAME.source }
  },
  fallback: {},
  doc: 'Names of nodes by public key, which override those that they announce. `hp-p2p peers name` writes them.',
  scope: 'node'
}

export const nameKey: KeySpec<string> = {
  read: (value) => (value === '' ? '' : readName(value)),
  json: { type: 'string', pattern: `^$|${NODE_NAME.source}` },
  fallback: '',
  doc: 'The name that this node announces to its peers: a letter, and up to 15 more letters, digits or `._-`. Without this key, a node from `new` or `join` announces the name that its host had then.',
  scope: 'node'
}

export function nameAfterHost(host = hostname()): string {
  const whole = host.replace(/\..*/, '')
  // The hosts of one fleet mostly differ at the end.
  return whole.length > 16 ? `${whole.slice(0, 8)}..${whole.slice(-6)}` : whole
}

/** Names a new node after its host. `name` in hp.cfg overrides it. */
export async function saveDefaultName(dir: string, host = hostname()): Promise<void> {
  // The node is complete by now, and works without a name.
  await replaceFile(contractPaths(dir).defaultName, nameAfterHost(host), { mode: 0o644 }).catch(() => {})
}

/** A host's name that breaks the rule, such as a container's id, gives none. A node can do without a name. */
export async function readDefaultName(dir: string): Promise<string> {
  const name = await readFile(contractPaths(dir).defaultName, 'utf8').catch(() => '')
  return isNodeName(name) ? name : ''
}
