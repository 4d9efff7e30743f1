/**
 * The hp.cfg of a backup. It has the settings in force, with those from the environment and a key from its own file. A
 * node that was restored without its environment could otherwise open a closed network, or delete the history that it
 * was meant to keep.
 *
 * A running node saves the key with which it runs, whatever has happened to its files, because it may have the only copy.
 */

import { isDeepStrictEqual } from 'node:util'
import type { KeyPair } from '../../base/crypto/index.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { ConfigError, loadConfig, type NodeConfig, parseConfigText, readConfigText } from '../../config/index.ts'
import { adminRequest } from '../admin-api/index.ts'

const FROM_MEMORY =
  'cfg/hp.cfg does not load, or has another key, so the backup has the settings with which the node started'

export interface SavedSettings {
  config: NodeConfig
  /** The content of the backup's hp.cfg. */
  text: string
  notes: string[]
}

const unlessInvalid = (error: unknown): null => {
  if (error instanceof ConfigError) return null
  throw error
}

async function formatSettings({ dir, settings = {} }: NodeConfig, keys: KeyPair | null): Promise<string> {
  const { pubkey: _, ...others } = settings
  const seckey = keys && Buffer.from(keys.secretKey).toString('hex')
  const values = keys === null ? others : { ...settings, pubkey: keys.publicKey, seckey }
  const asWritten = await readConfigText(dir)
    .then(({ text }) => (isDeepStrictEqual(parseConfigText(text), values) ? text : null))
    .catch(unlessInvalid)
  return asWritten ?? `${JSON.stringify(values, null, 2)}\n`
}

/** @param running the config of the running node. Edits of hp.cfg since its start are saved, if they keep its key. */
export async function readSavedSettings(dir: string, withKeys: boolean, running?: NodeConfig): Promise<SavedSettings> {
  if (running?.settings === undefined) {
    const config = await loadConfig(dir, { checkFiles: false, needsKey: withKeys })
    return { config, text: await formatSettings(config, withKeys ? config.keys : null), notes: [] }
  }
  const present = await loadConfig(dir, { checkFiles: false, needsKey: false }).catch(unlessInvalid)
  const config = present?.keys.publicKey === running.keys.publicKey ? present : running
  const text = await formatSettings(config, withKeys ? running.keys : null)
  return { config, text, notes: config === present ? [] : [FROM_MEMORY] }
}

/** For a command: the key after which the backups of this directory are named. */
export async function findBackupKey(dir: string): Promise<PublicKey> {
  const { publicKey } = await adminRequest(dir, '/v1/status').catch(() => ({ publicKey: '' }))
  // Root makes a file's name of this answer.
  if (/^[0-9a-f]{64}$/.test(publicKey)) return publicKey
  return (await loadConfig(dir, { checkFiles: false, needsKey: false })).keys.publicKey
}
