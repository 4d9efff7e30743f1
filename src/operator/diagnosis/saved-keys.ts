/**
 * Checks that the keys with which a node runs are still in their files. It reports a loss while a backup can still
 * save them. ../key-rescue.ts makes a copy where that is safe.
 *
 * No message quotes a file's content.
 */

import fs from 'node:fs'
import { relative } from 'node:path'
import { isAbsence, withFd } from '../../base/util/files.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { tryParseJson } from '../../base/util/json.ts'
import { decodeSavedText } from '../../base/util/saved-text.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { errorCodeOf, orElse } from '../../base/util/thrown.ts'
import { contractPaths, keyFileOf, type NodeConfig, parseConfigText, parseSecretKey } from '../../config/index.ts'
import type { Integration } from '../../users/integrations/types.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import { WITHOUT_INTEGRATIONS } from '../admin-api/key-words.ts'
import { raise } from './check.ts'

/** This is far above any real file, and bounds the cost of a wrong one. */
const FILE_BYTES_MAX = 16 * 1024 * 1024

interface Loss {
  what: string
  /** The key probably still exists, as on an unmounted volume or in a file with a typo. */
  isMild?: boolean
}

type Judge = (text: string) => Loss | null

const LACKS_KEY = { what: 'no longer holds the key with which the node runs' }

function findLoss(path: string, judge: Judge, mayBeRemoved = false): Loss | null {
  try {
    // Opening a named pipe would otherwise wait for a writer.
    return withFd(fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_NONBLOCK), (fd) => {
      const found = fs.fstatSync(fd)
      if (!found.isFile() || found.size > FILE_BYTES_MAX) return { what: 'was replaced by something else' }
      const text = decodeSavedText(fs.readFileSync(fd))
      if (text === null) return { what: 'is not UTF-8 text' }
      return text.trim() === '' ? { what: 'is empty' } : judge(text)
    })
  } catch (error) {
    if (!isAbsence(error)) return { what: `cannot be read (${errorCodeOf(error)})` }
    const target = orElse(() => fs.readlinkSync(path), null)
    if (target !== null) return { what: `is a link to ${target}, which cannot be reached`, isMild: true }
    return { what: 'is gone', isMild: mayBeRemoved }
  }
}

const holdsKey = (text: string, { keys }: NodeConfig): boolean =>
  orElse(() => parseSecretKey(text), null)?.publicKey === keys.publicKey

/** A script may decrypt this file for the start, and then delete it. */
const findLossInKeyFile = (path: string, config: NodeConfig): Loss | null =>
  findLoss(path, (text) => (holdsKey(text, config) ? null : LACKS_KEY), true)

/** Finds what keeps the next start from getting the key in use. The operator may have moved it to another file since. */
function findKeyLosses(config: NodeConfig): [string, Loss | null][] {
  const { dir, overridden = [] } = config
  const path = contractPaths(dir).config
  const isGiven = overridden.includes('seckey') || overridden.includes('seckeyfile')
  let { keyFile } = config
  const isElsewhere = isGiven || keyFile !== undefined
  const ofConfig = findLoss(path, (text) => {
    const values = orElse(() => parseConfigText(text), null)
    if (values === null) {
      const isKeyLeft = text.toLowerCase().includes(Buffer.from(config.keys.secretKey).toString('hex'))
      return isElsewhere || isKeyLeft ? { what: 'is not valid JSON', isMild: true } : LACKS_KEY
    }
    const { pubkey = config.keys.publicKey, seckey } = values
    if (!overridden.includes('pubkey') && String(pubkey).toLowerCase() !== config.keys.publicKey) return LACKS_KEY
    if (isGiven) return null
    keyFile = keyFileOf(dir, values)
    return keyFile !== undefined || holdsKey(String(seckey), config) ? null : LACKS_KEY
  })
  if (isElsewhere && ofConfig !== null && ofConfig !== LACKS_KEY) ofConfig.isMild = true
  if (keyFile === undefined) return [[path, ofConfig]]
  return [
    [path, ofConfig],
    [keyFile, findLossInKeyFile(keyFile, config)]
  ]
}

/** Parsing the records would derive a key pair for each, which is too slow for every status. */
function judgeIntegrations(text: string, running: readonly Integration[]): Loss | null {
  const saved = new Set(text.match(/\b[0-9a-f]{64}\b/g))
  const lost = running.find(({ seed, tokenHash }) => !saved.has(seed) || !saved.has(tokenHash))
  if (lost !== undefined) return { what: `no longer holds the key and the token of ${lost.name}` }
  return tryParseJson(text, { structure: 1024 * 1024, depth: 8 }) === undefined
    ? { what: 'is not valid JSON', isMild: true }
    : null
}

export type KeyKind = 'node' | 'integrations'

/** Says of each kind whether a file has its keys. `unclear` is for a mild loss. */
export function findUnsavedKeys(
  config: NodeConfig,
  integrations: readonly Integration[]
): Record<KeyKind, 'saved' | 'lost' | 'unclear'> {
  const judge = (loss: Loss | null) => {
    if (loss === null) return 'saved'
    return loss.isMild ? 'unclear' : 'lost'
  }
  // A key that came from a variable is meant to be in no file.
  const isInFile = config.settings !== undefined && !config.overridden?.includes('seckey')
  // The last entry is the file from which the next start would take the key.
  let ofNode = isInFile ? (findKeyLosses(config).at(-1)?.[1] ?? null) : null
  // An hp.cfg that no longer names the key file has not taken the key out of it.
  if (ofNode !== null && config.keyFile !== undefined) ofNode = findLossInKeyFile(config.keyFile, config)
  const path = contractPaths(config.dir).integrations
  const ofIntegrations =
    integrations.length > 0 ? findLoss(path, (text) => judgeIntegrations(text, integrations)) : null
  return { node: judge(ofNode), integrations: judge(ofIntegrations) }
}

export function examineSavedKeys(config: NodeConfig, integrations: readonly Integration[]): DoctorCheck[] {
  const { dir } = config
  const path = contractPaths(dir).integrations
  // A config that a program has built itself comes from no file.
  const losses = config.settings === undefined ? [] : findKeyLosses(config)
  if (integrations.length > 0) losses.push([path, findLoss(path, (text) => judgeIntegrations(text, integrations))])
  const checks = losses.flatMap(([file, loss]) => {
    if (loss === null) return []
    const subject = isWithin(file, dir) ? relative(dir, file) : file
    const remedy = `before the node stops, put the file back, or run \`hp-p2p backup ${shellWord(dir)} FILE\`, which saves the keys from memory: see "A lost key" in docs/recovery.md`
    return raise('key-missing', `${subject} ${loss.what}`, remedy, {
      subject,
      ...(loss.isMild && { state: 'warning' })
    })
  })
  return integrations.length > 0 ? checks : [...checks, ...examineUnloaded(dir)]
}

/** A node that starts while the file's volume is unmounted runs without its integrations, and sends no webhook. */
function examineUnloaded(dir: string): DoctorCheck[] {
  const path = contractPaths(dir).integrations
  const found = findLoss(path, (text) =>
    text.includes('"seed"') ? { what: 'came after the start', isMild: true } : null
  )
  if (!found?.isMild) return []
  const subject = relative(dir, path)
  const cause = `${subject} ${found.what}, ${WITHOUT_INTEGRATIONS}`
  return [raise('key-missing', cause, 'restart the node once that file can be read', { subject, state: 'warning' })]
}
