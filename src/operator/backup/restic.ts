/**
 * Reaches the restic repository that the environment names, through restic 0.14 or later.
 *
 * A snapshot has one file, /node.hpb. Its host stands for the node's key, so nodes can share a repository and change
 * machines. Its tags hold what retention must know: the backup's name, label and SHA-256, and whether it lacks the key.
 */
import { open, readFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import * as v from 'valibot'
import { whileSpare } from '../../base/system/disk-reserve.ts'
import { withOpen } from '../../base/util/files.ts'
import { isWithin } from '../../base/util/is-within.ts'
import { backoffAfter } from '../../base/util/pause.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { isOwn, sha256Of, tagOf } from './names.ts'
import { resolveLinks } from './place.ts'
import type { Rotation } from './rotation.ts'
import type { Repository, Snapshot } from './snapshots.ts'
import { CopyToolError, collect, streamTool } from './tool.ts'

const FILE = '/node.hpb'
const PASSWORDS = ['RESTIC_PASSWORD', 'RESTIC_PASSWORD_FILE', 'RESTIC_PASSWORD_COMMAND']
const REASON_LENGTH = 600
/** restic takes a lock for stale after 30 minutes, so this outlasts one that a crash has left. */
const LOCK_WAIT_MS = 35 * 60_000
const LOCK_BACKOFF = { firstMs: 2000, mostMs: 120_000 }
/** restic shows its users 8 digits, and version 0.14 reports no more of a new snapshot. */
const ID = v.pipe(
  v.string(),
  v.regex(/^[0-9a-f]{8,64}$/),
  v.transform((id) => id.slice(0, 8))
)
const LISTING = v.nullable(v.array(v.object({ id: ID, tags: v.nullish(v.array(v.string()), []) })))
const SUMMARY = v.object({ snapshot_id: ID })
const FATAL = v.object({ message: v.string() })

/** The URL of a REST server may hold a password. */
const withoutLogin = (text: string): string => text.replace(/(https?:\/\/)\S*@/g, '$1')

function parseLine<T>(schema: v.GenericSchema<unknown, T>, output: string): T | undefined {
  for (const line of output.split('\n').reverse()) {
    try {
      return v.parse(schema, JSON.parse(line))
    } catch {
      // restic prints progress and warnings too.
    }
  }
  return undefined
}

function explain(complaint: string): string {
  const text = parseLine(FATAL, complaint)?.message ?? complaint
  const fatal = text.slice(Math.max(0, text.lastIndexOf('Fatal: '))).replace(/^Fatal: /, '')
  const reason = withoutLogin(fatal)
    .replace(/[\s\p{C}]+/gu, ' ')
    .trim()
    .slice(0, REASON_LENGTH)
  if (reason.includes('permission denied'))
    return `${reason}. restic runs as the node's owner, user ${process.getuid?.()}`
  if (reason.includes('wrong password'))
    return `${reason}. If a shell has read it from restic.env for \`restic init\`, see "restic" in docs/reference/recovery.md`
  return reason.includes('Is there a repository') ? `${reason}. For a new one, run \`restic init\` once` : reason
}

async function readLocation(): Promise<string> {
  const { RESTIC_REPOSITORY: location, RESTIC_REPOSITORY_FILE: file } = process.env
  return location || (file ? (await readFile(file, 'utf8').catch(() => '')).trim() : '')
}

export const openRepository = async (rotation: Rotation): Promise<Repository> =>
  new Restic(await readLocation(), rotation)

class Restic implements Repository {
  private readonly location: string
  private readonly rotation: Rotation
  readonly name: string
  readonly #host: string
  /** Null unless the repository is a folder of this machine. */
  readonly #folder: string | null

  constructor(location: string, rotation: Rotation) {
    this.location = location
    this.rotation = rotation
    this.name = `restic:${withoutLogin(location)}`
    this.#host = `--host=hp-p2p-${tagOf(rotation.publicKey)}`
    this.#folder = /^(?!local:)\w+:/.test(location) ? null : resolve(location.replace(/^local:/, ''))
  }

  async list(): Promise<Snapshot[]> {
    await this.#checkSettings()
    const listing = parseLine(
      LISTING,
      await this.#whenUnlocked(() => collect(this.#run(['snapshots', '--json', this.#host])))
    )
    if (listing === undefined) throw new CopyToolError('`restic snapshots` has printed no list of snapshots')
    return (listing ?? []).flatMap(({ id, tags }) => {
      const name = tags.find((tag) => isOwn(tag, this.rotation.publicKey))
      const sha256 = tags.find((tag) => tag.startsWith('sha256='))?.slice('sha256='.length)
      const label = tags.find((tag) => tag.startsWith('ledgers='))?.slice('ledgers='.length)
      return name && sha256 ? { id, name, sha256, label, holdsKeys: !tags.includes('no-keys') } : []
    })
  }

  async put(path: string, { name, sha256, holdsKeys, label }: Omit<Snapshot, 'id'>): Promise<string> {
    const time = name.replace(/^(....)(..)(..)T(..)(..)(..)Z.*/, '$1-$2-$3 $4:$5:$6')
    const tags = `--tag=${name},sha256=${sha256}${holdsKeys ? '' : ',no-keys'}${label ? `,ledgers=${label}` : ''}`
    const words = ['backup', '--json', '--stdin', `--stdin-filename=${FILE}`, `--time=${time}`, this.#host, tags]
    // restic gets the file itself. If this process died, it would take the end of a pipe for the end of the backup.
    const send = (signal?: AbortSignal) =>
      withOpen(open(path), ({ fd }) => collect(this.#run(words, { stdin: fd, signal })))
    const use = {
      what: 'the snapshot',
      otherwise: 'move the repository to another disk',
      nodeDir: this.rotation.nodeDir
    }
    const output = await this.#whenUnlocked(() =>
      this.#folder === null ? send() : whileSpare(this.#folder, use, send)
    )
    const summary = parseLine(SUMMARY, output)
    if (summary === undefined) throw new CopyToolError('`restic backup` has reported no snapshot')
    return summary.snapshot_id
  }

  hash(id: string): Promise<string> {
    return this.#whenUnlocked(() => sha256Of(this.#run(['dump', id, FILE])))
  }

  async remove(ids: string[], { prunes }: { prunes: boolean }): Promise<void> {
    await this.#whenUnlocked(() => collect(this.#run(['forget', ...ids])))
    // Some versions succeed although the storage has refused. To prune there would only add more data.
    if ((await this.list()).some(({ id }) => ids.includes(id))) throw new CopyToolError('it does not allow deleting')
    if (prunes) await this.#whenUnlocked(() => collect(this.#run(['prune'])))
  }

  async #checkSettings(): Promise<void> {
    if (this.location === '')
      throw new CopyToolError('neither RESTIC_REPOSITORY nor a readable RESTIC_REPOSITORY_FILE is set')
    if (!PASSWORDS.some((name) => process.env[name])) throw new CopyToolError(`none of ${PASSWORDS.join(', ')} is set`)
    if (this.#folder !== null && isWithin(await resolveLinks(this.#folder), await resolveLinks(this.rotation.nodeDir)))
      throw new CopyToolError('the repository is inside the node directory, so each backup would hold it: move it out')
  }

  #run(words: string[], { stdin, signal }: { stdin?: number; signal?: AbortSignal | undefined } = {}) {
    const stop = AbortSignal.any([signal, this.rotation.signal].filter((each) => each !== undefined))
    // A cache could hide damage from the read-back, and a service has no home for one. --time is read as local time.
    const env = { TZ: 'UTC', RESTIC_PROGRESS_FPS: undefined }
    return streamTool('restic', [...words, '--quiet', '--no-cache'], { explain, env, stdin, signal: stop })
  }

  /** Deleting locks the whole repository, which other nodes may use at the same time. */
  async #whenUnlocked<T>(work: () => Promise<T>): Promise<T> {
    const { signal } = this.rotation
    const endMs = performance.now() + LOCK_WAIT_MS
    for (let retries = 0; ; retries++) {
      try {
        return await work()
      } catch (error) {
        if (!messageOf(error).includes('is already locked') || performance.now() > endMs) throw error
      }
      // This removes only stale locks. Another node may remove the same one first.
      await collect(this.#run(['unlock'])).catch(() => {})
      const pauseMs = backoffAfter(retries, LOCK_BACKOFF) * Math.random()
      await delay(pauseMs, undefined, { signal }).catch(() => signal?.throwIfAborted())
    }
  }
}
