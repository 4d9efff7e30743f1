/**
 * Advice after `rekey` or `restore` has given a directory a new key: the network does not know that key, so the
 * operator must have it admitted, and perhaps have the old one removed.
 */

import { lstat, realpath } from 'node:fs/promises'
import { basename, join, relative } from 'node:path'
import type { ConsensusConfig } from '../../base/model/index.ts'
import { replaceFile } from '../../base/util/durable-file.ts'
import { listFilesBelow } from '../../base/util/file-texts.ts'
import { listSome } from '../../base/util/format.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { contractPaths, findLostHistory, type RekeyResult, readConfigValues } from '../../config/index.ts'
import { quorumOf } from '../../consensus/quorum.ts'
import { findSecretKeys } from '../../governance/programs/secret-keys.ts'
import { CliError } from '../errors.ts'
import { withLedgersIfAny } from './node-api.ts'

export const loadRekey = () => import('../../operator/offline/rekey.ts')

/** Reads the agreed config from a stopped node's ledgers. Returns null if the node has no ledgers. */
export async function readAgreed(dir: string): Promise<ConsensusConfig | null> {
  return await withLedgersIfAny(dir, (ledgers) => ledgers.config())
}

/**
 * Keeps `rekey` from destroying the only copy of a key. Nothing tells a copy of a directory from the original, and a key
 * that stays in a copy goes to whoever gets that. So an observer's key is kept, and a validator's is refused. A key that
 * has never run, and that shares its `unl` with no other, is worth no more than the new one.
 *
 * @returns the file that now holds the key, if any
 * @throws CliError if the key is, or may be, a validator's
 */
export async function keepOldKey(dir: string, agreed: ConsensusConfig | null): Promise<string | null> {
  const { seckey, pubkey, unl } = await readConfigValues(dir)
  // `rekey` leaves a key file alone, and a linked hp.cfg that lies elsewhere.
  const { cfg, config } = contractPaths(dir)
  const isShared = (await lstat(config)).isSymbolicLink() && !isWithin(await realpath(config), await realpath(dir))
  if (typeof seckey !== 'string' || isShared) return null
  const key = String(pubkey).toLowerCase()
  if (agreed !== null && !agreed.unl.includes(key)) {
    const path = join(cfg, `old-key-${key.replace(/\W/g, '').slice(0, 16)}`)
    await replaceFile(path, `${seckey}\n`)
    return path
  }
  const hasCofounders = Array.isArray(unl) && unl.length > 1 && unl.includes(pubkey)
  if (agreed === null && !hasCofounders && (await findLostHistory(dir)) === null) return null
  const role =
    agreed === null ? 'may be a validator' : agreed.unl.length === 1 ? 'is the only validator' : 'is a validator'
  throw new CliError(
    `${key} ${role}, and this directory may have the only copy of that key: first follow "A new key" in docs/recovery.md. If this directory is a copy, add --force`
  )
}

/**
 * Keeps `rekey --force` from leaving the old key to whoever gets the directory. A backup may be the only one of its time,
 * so it is not deleted.
 *
 * @throws CliError if a backup or another copy of hp.cfg in the directory holds a node's key
 */
export async function refuseCopiesOfKey(dir: string): Promise<void> {
  const { dir: top, bin, state, log, hist, backups, cfg, config } = contractPaths(await realpath(dir))
  const unsearched = [bin, state, log, hist, join(top, 'lost+found'), await realpath(config)]
  // `rekey` deletes the copies that the node has rescued.
  const isSkipped = (path: string) => unsearched.includes(path) || /^rescued-.*-hp\.cfg$/.test(basename(path))
  const files = [...(await listFilesBelow(top, isSkipped)), ...(await listFilesBelow(backups))]
  const { seckey } = await readConfigValues(dir)
  const found = await findSecretKeys(files, typeof seckey === 'string' ? [Buffer.from(seckey, 'hex')] : [])
  // A key file in cfg/ may be a whole hp.cfg with the new key.
  const copies = found.filter(({ place, owner }) => owner === 'known' || (owner === 'node' && !isWithin(place, cfg)))
  if (copies.length === 0) return
  const names = listSome(copies.map(({ place }) => relative(top, place)))
  throw new CliError(
    `nothing is changed, because a node's secret key would stay in ${names}: move such files out of ${dir}, and repeat this command`
  )
}

/** Before the first start, `unl` in hp.cfg still decides which validators the network waits for. */
function adviseBeforeStart(oldKey: string | null, listed: unknown[]): string[] {
  if (listed.length === 1) {
    return [
      'The new key is alone in `unl`: this node begins a network of its own. For a network of several nodes, list all their keys in `unl` on each node.'
    ]
  }
  const lines = ['The new key is in `unl` of this directory; add it to `unl` of every other node.']
  if (oldKey === null || !listed.includes(oldKey)) return lines
  return [
    ...lines,
    `The old key is still there. If no node uses it any more, take it out of \`unl\` on every node before the first start, or they wait for it: ${oldKey}`
  ]
}

/** Tells the operator how a node with a new key becomes a validator. */
export function adviseOnKey(
  agreed: Pick<ConsensusConfig, 'unl' | 'threshold'> | null,
  { oldPublicKey: oldKey, publicKey: newKey, unl: listed }: Omit<RekeyResult, 'dropped'>
): string[] {
  if (agreed === null) return adviseBeforeStart(oldKey, listed)
  const { unl, threshold } = agreed
  const lines = [
    'This directory has ledgers, and their validator list does not name the new key. The node follows as an observer.',
    `To make it a validator once it runs, on the nodes of a quorum: hp-p2p unl add <dir> ${newKey} --wait`
  ]
  if (oldKey === null || !unl.includes(oldKey)) return lines
  lines.push(`If no node uses the old key any more, also: hp-p2p unl remove <dir> ${oldKey}`)
  if (unl.length === 1)
    lines.push(
      'A copy of the only validator does not know the address of the original. Once it runs: hp-p2p peers connect <dir> <host:port>'
    )
  const needed = quorumOf(unl.length, threshold)
  if (unl.length - 1 >= needed) return lines
  const others =
    unl.length === 1
      ? 'The old key is the only validator'
      : `The network needs ${needed} of ${unl.length} validators, the old key among them`
  lines.push(
    `${others}: only while a node with the old key runs can this one be voted in. If there is none, no ledger can be closed any more, until \`hp-p2p recover\` continues the chain with the new key.`
  )
  return lines
}

/** A closed network refuses a new key, and so cannot even vote it in. */
export const adviseOnEntry = (isClosed: boolean, key: string): string[] =>
  isClosed ? [`The network is closed, so a validator must first run: hp-p2p peers admit <dir> ${key}`] : []
