/**
 * Lets an uninvited `join` wait until a validator admits its key to a closed network. The node repeats its attempt, and
 * knocks after each refusal. It only dials out, so it may be behind NAT, and the other node keeps nothing for it.
 *
 * An operator may already hold the key when the command is interrupted or fails, so the key is stored for the next
 * attempt. That key counts as one that has never voted, so its file must be gone before the node can run.
 */

import { constants } from 'node:fs'
import { open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { createKeyPair, type KeyPair } from '../../base/crypto/index.js'
import type { PublicKey } from '../../base/model/index.js'
import { replaceFile, syncDir, syncUpwards } from '../../base/util/durable-file.js'
import { exists, withOpen } from '../../base/util/files.js'
import { NodeError } from '../../base/util/node-error.js'
import { pause } from '../../base/util/pause.js'
import { errorCodeOf } from '../../base/util/thrown.js'
import { NetworkError } from '../../network/index.js'
import { NotAdmitted } from '../../network/protocols/invitation.js'

const KNOCK_MS = 3000

export interface Waiting {
  /** What the node calls itself in its knock. */
  name: string
  /** How long to wait. It may be infinite. */
  forMs: number
  /** Is called after the first refusal. `isListed` is false if the peer has not taken the knock. */
  onRefused(key: PublicKey, isListed: boolean): void
  /** Is called when the peer stops answering. The node keeps trying. */
  onUnreachable(words: string): void
}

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
    const text = await withOpen(open(this.#path, constants.O_RDONLY | constants.O_NOFOLLOW), async (file) => {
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

/**
 * Repeats `attempt` while it fails with `NotAdmitted`. A wrong address fails at once, but a peer that has answered before
 * may be restarting, and is waited for.
 *
 * @param keep stores the key, before anybody is told of it
 */
export async function waitForAdmission<T>(
  attempt: (wasRefused: boolean) => Promise<T>,
  { key, keep, signal }: { key: PublicKey; keep(): Promise<void>; signal: AbortSignal },
  waiting: Waiting
): Promise<T> {
  const endMs = performance.now() + waiting.forMs
  for (let last: 'refused' | 'unreachable' | null = null; ; ) {
    try {
      return await attempt(last !== null)
    } catch (error) {
      signal.throwIfAborted()
      if (error instanceof NotAdmitted) {
        if (last === null) {
          await keep()
          waiting.onRefused(key, error.isListed)
        }
        last = 'refused'
      } else if (last !== null && error instanceof NetworkError && errorCodeOf(error) === 'unreachable') {
        if (last === 'refused') waiting.onUnreachable(error.message)
        last = 'unreachable'
      } else throw error
      if (performance.now() >= endMs) throw error
    }
    await pause(Math.min(KNOCK_MS, endMs - performance.now()), signal)
    signal.throwIfAborted()
  }
}
