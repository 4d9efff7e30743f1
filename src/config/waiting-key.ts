/**
 * The key of a node that waits until a closed network admits it. Its directory does not exist yet.
 *
 * An operator may already hold the key when `join` is interrupted or fails, so the key is stored for the next attempt.
 * That key counts as one that has never voted, so its file must be gone before the node can run.
 */

import { constants } from 'node:fs'
import { open, rm } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { createKeyPair, type KeyPair } from '../base/crypto/index.ts'
import { replaceFile, syncDir, syncUpwards } from '../base/util/durable-file.ts'
import { exists, withOpen } from '../base/util/files.ts'
import { NodeError } from '../base/util/node-error.ts'

/** In a shared folder, somebody else may have put a link or a pipe there. */
const READ_FLAGS = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK

/** The folder in which `join` builds the node `dir`. */
export const joiningPath = (dir: string): string => join(dirname(resolve(dir)), `.${basename(resolve(dir))}.joining`)

/** The key of a node that has knocked, in the folder in which `join` builds the node. */
export class WaitingKey {
  readonly #folder: string
  readonly #path: string

  constructor(folder: string) {
    this.#folder = folder
    this.#path = join(folder, 'key')
  }

  isStored(): Promise<boolean> {
    return exists(this.#path)
  }

  /** @throws NodeError if the file is damaged, or if somebody else may know the key */
  async read(): Promise<KeyPair | null> {
    if (!(await this.isStored())) return null
    const text = await withOpen(open(this.#path, READ_FLAGS), async (file) => {
      const { uid, mode } = await file.stat()
      return uid === process.geteuid?.() && (mode & 0o077) === 0 ? await file.readFile('utf8') : ''
    }).catch(() => '')
    if (/^[0-9a-f]{64}$/.test(text)) return createKeyPair(Buffer.from(text, 'hex'))
    throw new NodeError(`${this.#path} is damaged, or not yours alone: delete it, and the node gets a new key`)
  }

  async store({ secretKey }: KeyPair): Promise<void> {
    // An ed25519 secret key begins with its seed.
    await replaceFile(this.#path, Buffer.from(secretKey.subarray(0, 32)).toString('hex'), { concurrent: true })
    await syncUpwards(this.#folder)
  }

  async remove(): Promise<void> {
    await rm(this.#path, { force: true })
    await syncDir(this.#folder)
  }
}

/** Returns advice if `join` has knocked for `dir`, which holds no node. */
export async function explainWaiting(dir: string): Promise<string | null> {
  const stored = new WaitingKey(joiningPath(dir))
  if (!(await stored.isStored().catch(() => false))) return null
  const key = (await stored.read().catch(() => null))?.publicKey
  const which = key === undefined ? 'the key that `hp-p2p join` has printed' : `the key ${key}`
  return `it waits until a validator admits ${which}, with \`hp-p2p unl add\` or \`hp-p2p peers admit\`. If \`hp-p2p join\` has stopped, repeat it`
}
