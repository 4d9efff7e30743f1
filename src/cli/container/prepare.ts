/**
 * Turns a container's volume into a node's directory, before each start.
 *
 * An empty volume looks the same on the first day and after a loss. Founding a network is right only on the first day,
 * and so is voting at once. The volume cannot tell the two apart, so the records beside it do (records.ts):
 *
 * - Whoever makes a key first leaves a note that it is unused. A key that came in any other way has no note.
 * - The note is removed before the node starts. So a key with a note has never signed anything.
 * - Only the first validator founds, and only while every validator has a note. A lost record therefore never
 *   leads to a founding.
 * - A node without a note joins as one that has lost its journal, and so abstains until its old votes are harmless.
 *
 * The directory appears by one rename, so a kill at any step leaves a state from which the next start goes on.
 */
import { rename } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { createKeyPair, type KeyPair } from '../../base/crypto/index.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { acquireNodeLock } from '../../base/system/directory-lock.ts'
import { replaceFile, syncFolder, syncUpwards } from '../../base/util/durable-file.ts'
import { listIfThere, removeAll } from '../../base/util/files.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { isContractDir, parseSecretKey, readConfigValues, writeConfig } from '../../config/index.ts'
import { WrongValue } from '../../config/specs.ts'
import { CliError } from '../errors.ts'
import type { Records } from './records.ts'

export interface NodeKey {
  pair: KeyPair
  isUnused: boolean
}

export interface Preparation {
  dir: string
  name: string
  /** The names of the validators that found a network together. Empty for a node that only joins. */
  founders: string[]
  /** The other founders, as `peers` of hp.cfg names them. Null for a node that joins by an invitation. */
  siblings: string[] | null
  records: Records
  /** Where the node reads its key. */
  keyFile: string
  /** Leaves an empty volume as it is. */
  leavesEmpty?: boolean | undefined
  /** Makes the first node of a network in the new folder `draft`. */
  found(draft: string): Promise<void>
  /** Makes a node of a running network in the new folder `draft`. Any error but a CliError is worth another try. */
  join(draft: string, key: NodeKey): Promise<void>
  /** Tells why nothing can happen yet, and resolves when it is time for another try. */
  wait(why: string, key: NodeKey): Promise<void>
  say(words: string): void
}

/** Begins a note until its key is stored. A kill could still lose that key, so no network may be founded with it. */
const UNSTORED = 'unstored '

const hexOf = ({ secretKey }: KeyPair): string => Buffer.from(secretKey).toString('hex')
function parseKey(text: string, place: string): KeyPair {
  try {
    return parseSecretKey(text)
  } catch (error) {
    throw error instanceof WrongValue ? new CliError(`${place} holds no secret key: it ${error.message}`) : error
  }
}

/** Reads the stored key, and puts it where the node looks for it. */
async function fetchKey({ records: { key }, keyFile }: Preparation): Promise<KeyPair | null> {
  const text = await key.read()
  if (text === null) return null
  const pair = parseKey(text, key.place)
  if (key.place !== keyFile) await replaceFile(keyFile, `${hexOf(pair)}\n`)
  return pair
}

async function fetchOrMakeKey(plan: Preparation): Promise<NodeKey> {
  const note = plan.records.unused(plan.name)
  for (;;) {
    const pair = await fetchKey(plan)
    if (pair !== null) {
      if ((await note.read()) === UNSTORED + pair.publicKey) await note.replace(pair.publicKey)
      return { pair, isUnused: (await note.read()) === pair.publicKey }
    }
    const made = createKeyPair()
    await note.remove()
    await note.create(UNSTORED + made.publicKey)
    await plan.records.key.create(`${hexOf(made)}\n`)
  }
}

async function writeSettings(dir: string, pair: KeyPair, keyFile: string, more: object = {}): Promise<void> {
  const { seckey: _, ...settings } = await readConfigValues(dir)
  await writeConfig(dir, { ...settings, ...more, pubkey: pair.publicKey, seckeyfile: keyFile })
}

/** A directory that was restored, or made by hand, has its key in hp.cfg. That key moves into the records. */
async function checkKey(plan: Preparation): Promise<void> {
  const { dir, records, keyFile } = plan
  const { seckey, pubkey, seckeyfile } = await readConfigValues(dir)
  const own = typeof seckey === 'string' ? parseKey(seckey, `hp.cfg of ${dir}`) : null
  if (own !== null) await records.key.create(`${hexOf(own)}\n`)
  const pair = await fetchKey(plan)
  const wanted = own?.publicKey ?? String(pubkey).toLowerCase()
  if (pair === null)
    throw new CliError(
      `${dir} is the node ${wanted}, but ${records.key.place} is gone: put it back, or see "When a volume is lost" in docs/containers.md`
    )
  if (pair.publicKey !== wanted)
    throw new CliError(
      `${dir} is the node ${wanted}, but ${records.key.place} holds the key of ${pair.publicKey}: give this container the volume and the key of one node`
    )
  if (own !== null || seckeyfile !== keyFile) await writeSettings(dir, pair, keyFile)
}

/** Returns the keys of all founders, or the names of those that have no note. */
async function gatherFounders({ founders, records }: Preparation): Promise<{ unl: PublicKey[]; missing: string[] }> {
  const notes = await Promise.all(founders.map((name) => records.unused(name).read()))
  const keys = notes.map((note) => (note?.startsWith(UNSTORED) ? null : note))
  return { unl: keys.filter((key) => key !== null).sort(), missing: founders.filter((_, at) => keys[at] === null) }
}

function explainWait({ founders, name }: Preparation, { pair, isUnused }: NodeKey, missing: string[]): string {
  if (!isUnused)
    return `the volume is empty, but the key ${pair.publicKey} may have been used, so this node founds no network and waits for its own. If all volumes are lost, see "Restore from backups" in docs/containers.md`
  const waiting = `the new node ${pair.publicKey} waits for its network`
  return founders[0] === name
    ? `${waiting}, and founds one only if ${missing.join(', ')} turn out to be new too`
    : waiting
}

/** Fills `draft`, however long that takes, and returns further keys for its hp.cfg. */
async function foundOrJoin(plan: Preparation, draft: string, key: NodeKey): Promise<object> {
  const mayFound = key.isUnused && plan.founders[0] === plan.name
  for (;;) {
    await removeAll(draft)
    const { unl, missing } = mayFound ? await gatherFounders(plan) : { unl: [], missing: [] }
    if (mayFound && missing.length === 0) {
      await plan.found(draft)
      plan.say(`founded a network with the validators ${plan.founders.join(', ')}`)
      return { unl }
    }
    try {
      await plan.join(draft, key)
      plan.say(key.isUnused ? 'joined the network' : 'joined again: a validator now abstains for a minute or two')
      return {}
    } catch (error) {
      if (error instanceof CliError) throw error
      await plan.wait(`${explainWait(plan, key, missing)}\n${messageOf(error)}`, key)
    }
  }
}

async function create(plan: Preparation, draft: string): Promise<void> {
  const { dir } = plan
  if ((await listIfThere(dir)).length > 0)
    throw new CliError(
      `${dir} has files but no cfg/hp.cfg: put that file back, or see "When a volume is lost" in docs/containers.md`
    )
  const key = await fetchOrMakeKey(plan)
  const agreed = await foundOrJoin(plan, draft, key)
  await writeSettings(draft, key.pair, plan.keyFile, { ...(plan.siblings && { peers: plan.siblings }), ...agreed })
  await syncFolder(draft)
  await rename(draft, dir)
  await syncUpwards(dirname(dir))
}

/** The node may start only after this has resolved. A second call on the same volume meanwhile is refused. */
export async function prepareVolume(plan: Preparation): Promise<void> {
  const work = join(dirname(plan.dir), `.${basename(plan.dir)}.preparing`)
  await using _lock = await acquireNodeLock(work, 'command')
  if (await isContractDir(plan.dir)) await checkKey(plan)
  else if (plan.leavesEmpty) await fetchKey(plan)
  else await create(plan, join(work, 'node'))
  await plan.records.unused(plan.name).remove()
}
