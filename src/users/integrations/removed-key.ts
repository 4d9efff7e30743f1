/**
 * Keeps the key of an integration that is removed. The contract may have given that user rights or funds, and no other
 * file need have the key. The token and the webhook are not kept, so an import brings neither back.
 */
import { randomBytes } from 'node:crypto'
import { lstat, realpath } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { replaceFile } from '../../base/util/durable-file.ts'
import { ifThere } from '../../base/util/files.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { IntegrationError } from './records.ts'
import type { Integration } from './types.ts'

/**
 * @param storePath the file of the integrations. The key stays on the volume to which that may be linked.
 * @returns the new file
 */
export async function keepRemovedKey(
  storePath: string,
  { name, publicKey, seed, addedMs }: Integration
): Promise<string> {
  const record = { name, publicKey, seed, addedMs, tokenHash: randomBytes(32).toString('hex') }
  try {
    const isLink = (await ifThere(lstat(storePath)))?.isSymbolicLink()
    const folder = dirname(isLink ? await realpath(storePath) : storePath)
    const path = join(folder, `removed-integration-${publicKey.slice(0, 16)}.json`)
    await replaceFile(path, `${JSON.stringify({ removed: true, integrations: [record] }, null, 2)}\n`)
    return path
  } catch (error) {
    throw new IntegrationError(
      `Nothing is removed, because the key cannot be kept beside ${storePath} (${messageOf(error)}): make that folder writable. \`hp-p2p integration renew\` revokes the token.`
    )
  }
}

export const isRemovedKey = (text: string): boolean => /"removed"\s*:\s*true\b/.test(text)
