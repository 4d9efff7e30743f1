/**
 * Reads the keys of age (https://age-encryption.org/v1) as `age-keygen` prints them: a recipient is a public key, and an
 * identity a secret one. No message quotes what it refuses, because that may be a secret.
 */
import { ArchiveError } from './errors.ts'

/** It takes a while to load, and most nodes never encrypt. */
export const loadAge = () => import('./age.ts')

/** All recipients must fit into one request to a running node. That is 190 of the usual kind, or 6 post-quantum ones. */
const RECIPIENTS_LENGTH_MAX = 12_000
const IDENTITY = /^AGE-(SECRET-KEY|PLUGIN)-/i
const DECRYPT_FIRST = 'decrypt the backup with `age -d`, and give it as `-` through a pipe'

/** Returns the lines that are neither empty nor a comment. */
function listLines(text: string): { line: string; number: number }[] {
  return text
    .split(/\r\n?|\n/)
    .map((line, index) => ({ line: line.replace(/(^|\s)#.*/, '').trim(), number: index + 1 }))
    .filter(({ line }) => line !== '')
}

/** @param source names the text in an error @throws ArchiveError 'key' */
export async function parseRecipient(text: string, source: string): Promise<string> {
  const refuse = (why: string) => new ArchiveError('key', `${source} ${why}`)
  // `age-keygen` prints the key after these words.
  const recipient = text.trim().replace(/^(# *)?public key: */i, '')
  if (IDENTITY.test(recipient))
    throw refuse('is a secret key, which does not belong on the node: give its public key, from `age-keygen -y`')
  if (/^(ssh-|ecdsa-|sk-)\S+ /.test(recipient))
    throw refuse('is an SSH key, and only age keys work here: `age-keygen` makes one')
  if (!/^age1[a-z0-9]+$/.test(recipient)) throw refuse('is not an age public key, which begins with "age1"')
  const encrypter = new (await loadAge()).Encrypter()
  try {
    encrypter.addRecipient(recipient)
    await encrypter.encrypt('')
  } catch {
    throw refuse('is mistyped or cut short, or needs an age plugin, which cannot be used here')
  }
  return recipient
}

/** Reads a file as `age -R` does. @throws ArchiveError 'key' */
export async function parseRecipients(text: string, source: string): Promise<string[]> {
  const recipients: string[] = []
  for (const { line, number } of listLines(text))
    recipients.push(await parseRecipient(line, `line ${number} of ${source}`))
  if (recipients.length === 0) throw new ArchiveError('key', `${source} holds no age public key`)
  return recipients
}

/** Drops repetitions. @throws ArchiveError 'key' if there are too many */
export function joinRecipients(recipients: string[]): string[] {
  const unique = [...new Set(recipients)]
  if (unique.join().length <= RECIPIENTS_LENGTH_MAX) return unique
  throw new ArchiveError('key', 'a backup takes at most 190 recipients, or 6 post-quantum ones')
}

/** Reads a file as `age -i` does. @throws ArchiveError 'key' */
export async function parseIdentities(text: string, source: string): Promise<string[]> {
  const refuse = (why: string) => new ArchiveError('key', why)
  if (/^\s*(age-encryption\.org\/|-----BEGIN AGE ENCRYPTED FILE-----)/.test(text))
    throw refuse(`${source} is itself encrypted: pipe \`age -d\` of it into \`--identity -\``)
  if (/^\s*-----BEGIN /.test(text)) throw refuse(`${source} is not an age key. If it is an SSH key, ${DECRYPT_FIRST}`)
  const decrypter = new (await loadAge()).Decrypter()
  const identities = listLines(text).map(({ line, number }) => {
    const place = `line ${number} of ${source}`
    if (/^(public key: *)?age1/i.test(line)) return []
    if (line.startsWith('AGE-PLUGIN-')) throw refuse(`${place} needs an age plugin: ${DECRYPT_FIRST}`)
    try {
      decrypter.addIdentity(line)
    } catch {
      throw refuse(`${place} is not an age secret key ("AGE-SECRET-KEY-1..."), or is mistyped or cut short`)
    }
    return [line]
  })
  if (identities.flat().length > 0) return identities.flat()
  const holds = identities.length > 0 ? 'only a public key' : 'no key'
  throw refuse(`${source} holds ${holds}: name the file that \`age-keygen -o\` has written`)
}
