/**
 * Encrypts and decrypts a backup as a stream, in the format age. The package age-encryption does all the cryptography.
 *
 * A node has only the public keys, and so cannot look into its own backups. Their header therefore begins with a stanza
 * that says what the file is. Every reader of age skips a stanza of a type that it does not know.
 */
import { loadAge, parseRecipient } from './age-keys.ts'
import { ArchiveError } from './errors.ts'

const BEGIN = 'age-encryption.org/v1\n'
const ARMOR_BEGIN = /^\s*-----BEGIN AGE ENCRYPTED FILE-----\r?\n/
const ARMOR_END = '-----ENDAGEENCRYPTEDFILE-----'
const STANZA = 'hp-p2p-backup'
const MARKED = new RegExp(`^age-encryption\\.org/v1\\n-> ${STANZA} (keys|no-keys)\\n`)
/** The library reads a header of any length, and makes a key exchange for each recipient in it. */
const HEADER_BYTES_MAX = 256 * 1024

export interface Encryption {
  recipients: string[]
  holdsKeys: boolean
  /** See label.ts. */
  label?: string
}

/** True for the first bytes of any file of age. */
export function isEncrypted(head: Buffer): boolean {
  const text = head.toString('latin1')
  return text.startsWith(BEGIN) || ARMOR_BEGIN.test(text)
}

/** Tells from its first bytes whether `backup` has encrypted a file. Anybody can write those, so they prove nothing. */
export function readEncryptionMark(head: Buffer): { holdsKeys: boolean } | null {
  const found = MARKED.exec(head.toString('latin1', 0, 64))
  return found === null ? null : { holdsKeys: found[1] === 'keys' }
}

export type Cipher = Awaited<ReturnType<typeof createCipher>>

export async function createCipher({ recipients, holdsKeys, label }: Encryption) {
  const { Encrypter, Stanza } = await loadAge()
  const encrypter = new Encrypter()
  const mark = new Stanza([STANZA, holdsKeys ? 'keys' : 'no-keys'], new Uint8Array())
  const labels = label === undefined ? [] : [new Stanza(['hp-p2p-ledgers', label], new Uint8Array())]
  encrypter.addRecipient({ wrapFileKey: () => [mark, ...labels] })
  for (const recipient of recipients) encrypter.addRecipient(await parseRecipient(recipient, 'a recipient'))
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>()
  const [input, output] = [writable.getWriter(), await encrypter.encrypt(readable)]
  const ready: Uint8Array[] = []
  const drained = output.pipeTo(new WritableStream({ write: (chunk) => void ready.push(chunk) }))
  // An error also rejects the next write.
  drained.catch(() => {})
  return {
    /** Returns what has been encrypted since the last call. That lags behind by a few chunks at most. */
    async update(bytes: Uint8Array): Promise<Buffer> {
      await input.write(bytes)
      return Buffer.concat(ready.splice(0))
    },
    async final(): Promise<Buffer> {
      await input.close()
      await drained
      return Buffer.concat(ready.splice(0))
    }
  }
}

const damagedError = (path: string, cause?: unknown) =>
  new ArchiveError('damaged', `${path} is damaged: it was altered or cut short after it was encrypted.`, { cause })

/** Decodes the output of `age --armor`. The library can do that only for a whole file in memory. */
async function* removeArmor(path: string, pieces: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let isArmored: boolean | undefined
  let left = ''
  for await (const piece of pieces) {
    let text = isArmored === false ? '' : piece.toString('latin1')
    if (isArmored === undefined) {
      isArmored = ARMOR_BEGIN.test(text)
      text = text.replace(ARMOR_BEGIN, '')
    }
    if (!isArmored) {
      yield piece
      continue
    }
    left += text.replace(/\s+/g, '')
    const end = left.includes('-') ? left.indexOf('-') : left.length - (left.length % 4)
    yield Buffer.from(left.slice(0, end), 'base64')
    left = left.slice(end)
    if (left.length > ARMOR_END.length) throw damagedError(path)
  }
  if (isArmored && left !== ARMOR_END) throw damagedError(path)
}

function checkHeader(path: string, first: Buffer, identities: string[]): void {
  const end = first.subarray(0, HEADER_BYTES_MAX).indexOf('\n--- ')
  if (end < 0) throw damagedError(path)
  const header = first.toString('latin1', 0, end)
  if (!/^-> (X25519|mlkem768x25519) /m.test(header)) {
    const by = /^-> scrypt /m.test(header) ? 'with a passphrase' : 'to an SSH key or an age plugin'
    throw new ArchiveError(
      'key',
      `${path} is encrypted ${by}: decrypt it with \`age -d\`, and give it as \`-\` through a pipe`
    )
  }
  if (identities.length === 0)
    throw new ArchiveError('key', `${path} is encrypted: name the file with its secret key, as in --identity key.txt`)
}

/**
 * Yields the content of an encrypted file. Each piece is authenticated, but only the end shows that none is missing.
 *
 * @param pieces the first must hold the whole header
 * @throws ArchiveError 'key' or 'damaged'
 */
export async function* decrypt(
  path: string,
  pieces: AsyncIterable<Buffer>,
  identities: string[]
): AsyncGenerator<Buffer> {
  const decrypter = new (await loadAge()).Decrypter()
  for (const identity of identities) decrypter.addIdentity(identity)
  const source = removeArmor(path, pieces)
  /** The library passes this on like its own errors, but it says nothing about the encryption. */
  let ofSource: unknown
  let isFirst = true
  const input = new ReadableStream<Uint8Array>({
    async pull(controller) {
      try {
        const { done, value } = await source.next()
        if (done) return controller.close()
        if (isFirst) checkHeader(path, value, identities)
        isFirst = false
        controller.enqueue(value)
      } catch (error) {
        ofSource = error
        throw error
      }
    }
  })
  try {
    const output = (await decrypter.decrypt(input)).getReader()
    for (let next = await output.read(); !next.done; next = await output.read())
      yield Buffer.from(next.value.buffer, next.value.byteOffset, next.value.length)
  } catch (error) {
    if (ofSource !== undefined) throw ofSource
    if (error instanceof Error && error.message.startsWith('no identity matched'))
      throw new ArchiveError('key', `${path} is encrypted to keys other than those of --identity`)
    throw damagedError(path, error)
  } finally {
    // The library reads ahead, and that read must end before the file is closed.
    await source.return(undefined)
  }
}
