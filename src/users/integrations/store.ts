/**
 * Keeps a node's integrations in cfg/integrations.json. The sandbox hides cfg/ from the contract, and a backup holds
 * the file among its private files.
 *
 * Only the holder of the directory's lock may open the store: the node, or a command while the node is stopped. A
 * change is on the disk before it takes effect, and before its token is shown.
 */
import { hash, randomBytes } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import { basename, dirname, resolve } from 'node:path'
import { createKeyPair } from '../../base/crypto/index.ts'
import { replaceLinkedFile } from '../../base/util/durable-file.ts'
import { isFile } from '../../base/util/files.ts'
import { Mutex } from '../../base/util/mutex.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { checkName, type GivenWebhook, IntegrationError, parseHeaders, parseRecords, parseWebhook } from './records.ts'
import { keepRemovedKey } from './removed-key.ts'
import { createToken } from './token-form.ts'
import type { Integration, Webhook } from './types.ts'

const INTEGRATIONS_MAX = 1000
/** The progress of all webhooks must fit one value of the ledger store. */
const WEBHOOKS_MAX = 200

/** A token has 224 random bits, so a fast hash protects it, and the time of a lookup by hash reveals nothing. */
const hashOf = (token: string): string => hash('sha256', token)
const createSecret = (): string => `whsec_${randomBytes(32).toString('base64')}`

/** Release 0.13 ignores `isHeld`. So that a rollback revives no token, it finds a hash that no token has. */
function toRecord(integration: Integration): object {
  const { isHeld, tokenHash } = integration
  return isHeld ? { ...integration, tokenHash: hashOf(`held ${tokenHash}`), heldTokenHash: tokenHash } : integration
}

const formatRecords = (all: readonly Integration[]): string =>
  `${JSON.stringify({ integrations: all.map(toRecord) }, null, 2)}\n`

/** `before` is missing after `add`, and `after` after `remove`. */
export type IntegrationListener = (change: { before?: Integration; after?: Integration }) => void

export interface Issued {
  integration: Integration
  token: string
  /** The record that a renewal has replaced. */
  before: Integration | undefined
}

export interface Edit {
  /** The settings that are to change. Null removes the webhook. */
  webhook?: GivenWebhook | null | undefined
  newSecret?: boolean | undefined
  /** For how long the old secret signs beside the new one. */
  overlapMs?: number | undefined
  /** Null ends the sharing. */
  nodes?: Integration['nodes'] | null
  /** Sees the change before it is stored, and may throw. */
  check?(before: Integration, after: Integration): Promise<void>
}

export class IntegrationStore {
  private readonly dir: string
  #all: readonly Integration[] = []
  #byTokenHash = new Map<string, Integration>()
  #hasFile = false
  #wasMounted = false
  readonly #listeners = new Set<IntegrationListener>()
  readonly #mutex = new Mutex()

  private readonly path: string

  private constructor(dir: string) {
    this.dir = dir
    this.path = resolve(dir, 'cfg', 'integrations.json')
  }

  /** @param dir the node's directory */
  static async open(dir: string): Promise<IntegrationStore> {
    const store = new IntegrationStore(dir)
    store.#wasMounted = await store.#isMounted()
    try {
      store.#use(parseRecords(await readFile(store.path, 'utf8')))
      store.#hasFile = true
    } catch (error) {
      if (errorCodeOf(error) === 'ENOENT') return store
      const why = error instanceof IntegrationError ? error.message : errorCodeOf(error)
      throw new NodeError(
        `${store.path} cannot be read (${why}). It holds the keys of this node's integrations: repair it, or put a saved copy in its place.`
      )
    }
    return store
  }

  list(): readonly Integration[] {
    return this.#all
  }

  /** What the file should hold, for a backup. It is null if the store has never had a file. */
  format(): string | null {
    return this.#hasFile ? formatRecords(this.#all) : null
  }

  /** @throws IntegrationError */
  get(name: string): Integration {
    const found = this.#all.find((each) => each.name === name)
    if (found !== undefined) return found
    throw new IntegrationError(
      `This node has no integration "${checkName(name)}": see \`hp-p2p integration ls ${shellWord(this.dir)}\`.`
    )
  }

  findByToken(token: string): Integration | undefined {
    return this.#byTokenHash.get(hashOf(token))
  }

  /** The listener runs when a change has been stored, and must not throw. Returns a function that removes it. */
  onChange(listener: IntegrationListener): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** @param seq the node's last ledger */
  add(name: string, webhook: GivenWebhook | undefined, seq: number): Promise<Issued> {
    return this.#mutex.run(async () => {
      checkName(name)
      if (this.#all.some((each) => each.name === name))
        throw new IntegrationError(
          `This node has an integration "${name}" already. \`hp-p2p integration renew ${shellWord(this.dir)} ${name}\` gives it a new token.`
        )
      const seed = randomBytes(32)
      const user = { name, publicKey: createKeyPair(seed).publicKey, seed: seed.toString('hex'), addedMs: Date.now() }
      const token = createToken()
      const integration = {
        ...user,
        tokenHash: hashOf(token),
        convertsLatin1: true,
        webhook: editWebhook(undefined, { webhook }, seq)
      }
      await this.#put(undefined, integration)
      return { integration, token, before: undefined }
    })
  }

  /** Replaces the token and the webhook's secret, and those of the webhook's settings and headers that are given. */
  async renew(name: string, webhook: GivenWebhook | undefined, seq: number, more: Edit = {}): Promise<Issued> {
    const token = createToken()
    return { ...(await this.edit(name, { ...more, webhook, newSecret: true }, seq, token)), token }
  }

  /** @param token replaces the integration's token */
  edit(name: string, edit: Edit, seq: number, token?: string): Promise<Omit<Issued, 'token'>> {
    return this.#mutex.run(async () => {
      const before = this.get(name)
      const changedMs = Math.max(Date.now(), (before.changedMs ?? 0) + 1)
      const integration: Integration = {
        ...before,
        ...(token !== undefined && { tokenHash: hashOf(token), renewedMs: changedMs, isHeld: undefined }),
        changedMs,
        nodes: edit.nodes === null ? undefined : (edit.nodes ?? before.nodes),
        webhook: editWebhook(before.webhook, edit, seq)
      }
      await edit.check?.(before, integration)
      await this.#put(before, integration)
      return { integration, before }
    })
  }

  /** For a restore. A renewal, an import or `confirm` ends the hold. */
  holdAll(): Promise<void> {
    return this.#mutex.run(async () => {
      const held = this.#all.map((each) => ({ ...each, isHeld: true as const }))
      if (held.length > 0) await this.#save(held, {})
    })
  }

  /** This is no change of the settings, so those of a partner, which may be newer, still win. */
  confirm(name: string): Promise<Omit<Issued, 'token'>> {
    return this.#mutex.run(async () => {
      const before = this.get(name)
      const { isHeld, ...integration } = before
      if (isHeld) await this.#put(before, integration)
      return { integration, before }
    })
  }

  /** Adds an integration of another node, or replaces this node's copy of it. */
  import(integration: Integration, check?: Edit['check']): Promise<void> {
    return this.#mutex.run(async () => {
      const { name, publicKey, tokenHash, renewedMs = 0 } = integration
      const before = this.#all.find((each) => each.publicKey === publicKey)
      if (this.#all.some((each) => each !== before && (each.name === name || each.tokenHash === tokenHash)))
        throw new IntegrationError(
          `This node has another integration "${name}", with a key of its own: remove it first.`
        )
      if (renewedMs < (before?.renewedMs ?? 0))
        throw new IntegrationError(
          `This would bring back a token of ${name} that was revoked here. Export it here, and import it at the other node.`
        )
      if (before !== undefined) await check?.(before, integration)
      await this.#put(before, integration)
    })
  }

  remove(name: string): Promise<{ integration: Integration; keptIn: string }> {
    return this.#mutex.run(async () => {
      const before = this.get(name)
      const others = this.#all.filter((each) => each !== before)
      await this.#requireOwnFile()
      const keptIn = await keepRemovedKey(this.path, before)
      await this.#save(others, { before })
      return { integration: before, keptIn }
    })
  }

  async #put(before: Integration | undefined, after: Integration): Promise<void> {
    const all = before === undefined ? [...this.#all, after] : this.#all.map((each) => (each === before ? after : each))
    if (all.length > INTEGRATIONS_MAX)
      throw new IntegrationError(`A node may have ${INTEGRATIONS_MAX} integrations: remove one first.`)
    if (all.filter((each) => each.webhook !== undefined).length > WEBHOOKS_MAX)
      throw new IntegrationError(`A node may have ${WEBHOOKS_MAX} webhooks: remove one first.`)
    await this.#save(all, { after, ...(before && { before }) })
  }

  async #requireOwnFile(): Promise<void> {
    if (this.#wasMounted && !(await this.#isMounted()))
      throw new IntegrationError(
        `${dirname(this.path)} has lost its files, so no key is written there: mount its volume, or put hp.cfg back.`
      )
    if (!this.#hasFile && (await isFile(this.path)))
      throw new IntegrationError(
        `${this.path} was not there when the node started, and this would overwrite its keys: restart the node first.`
      )
  }

  async #save(all: Integration[], change: Parameters<IntegrationListener>[0]): Promise<void> {
    await this.#requireOwnFile()
    await replaceLinkedFile(this.path, formatRecords(all)).catch((error: unknown) => {
      throw error instanceof NodeError ? new IntegrationError(`${error.message}.`) : error
    })
    this.#hasFile = true
    this.#use(all)
    for (const listener of [...this.#listeners]) listener(change)
  }

  /** An unmounted volume leaves an empty cfg/ on the disk beneath it. */
  async #isMounted(): Promise<boolean> {
    const names = await readdir(dirname(this.path)).catch((): string[] => [])
    return names.includes('hp.cfg') || names.includes(basename(this.path))
  }

  #use(all: Integration[]): void {
    this.#all = all
    this.#byTokenHash = new Map(all.map((each) => [each.tokenHash, each]))
  }
}

function editWebhook(old: Webhook | undefined, edit: Edit, seq: number): Webhook | undefined {
  const { webhook: changes, newSecret, overlapMs = 0 } = edit
  if (changes === null || (old === undefined && changes === undefined)) return undefined
  const given = parseHeaders(changes?.headers ?? {})
  const stored = changes?.dropHeaders === true ? {} : (old?.headers ?? {})
  const settings = parseWebhook({ ...old, ...changes, headers: { ...stored, ...given } })
  const kept = Object.keys(stored).filter((name) => !Object.hasOwn(given, name))
  // A header may be one service's API key, which no other host must get.
  if (old !== undefined && kept.length > 0 && new URL(old.url).origin !== new URL(settings.url).origin)
    throw new IntegrationError(
      `The webhook's headers (${kept.join(', ')}) are meant for ${new URL(old.url).origin}: give each again with --header, or drop them with --header ''.`
    )
  if (old === undefined) return { ...settings, secret: createSecret(), afterSeq: seq, addedMs: Date.now() }
  const previous = newSecret ? overlapMs > 0 && { secret: old.secret, untilMs: Date.now() + overlapMs } : old.previous
  const secret = newSecret ? createSecret() : old.secret
  return { ...settings, secret, afterSeq: old.afterSeq, addedMs: old.addedMs, ...(previous && { previous }) }
}
