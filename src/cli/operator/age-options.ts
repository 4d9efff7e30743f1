/** The options that name keys of age: the recipients of a backup, and the identities that open one. */
import type { Command } from 'commander'
import { decodeSavedText, NOT_UTF8 } from '../../base/util/saved-text.ts'
import { CliError, usageError } from '../errors.ts'
import { describeFile, readNamedFile, refuseSharedStdin, STDIO } from '../named-file.ts'
import { collect } from '../options.ts'

export interface RecipientOptions {
  recipient?: string[]
  recipientsFile?: string[]
}

export interface IdentityOption {
  identity?: string[]
}

const KEY_FILE_BYTES_MAX = 1024 * 1024

const loadKeys = () => import('../../operator/backup/age-keys.ts')

async function readKeyFile(path: string): Promise<string> {
  const text = decodeSavedText(await readNamedFile(path, KEY_FILE_BYTES_MAX))
  if (text !== null) return text
  throw new CliError(
    `${describeFile(path)} ${NOT_UTF8}. If it is itself encrypted, pipe \`age -d\` of it into \`--identity -\``
  )
}

export function addRecipientOptions(command: Command): Command {
  return command
    .option('--recipient <key>', 'encrypt to this age public key (age1...); may be repeated', collect)
    .option(
      '--recipients-file <path>',
      'encrypt to the public keys in this file, one per line; may be repeated',
      collect
    )
}

export function addIdentityOption(command: Command): Command {
  const description = 'open an encrypted backup with the age secret key in this file; may be repeated'
  return command.option('--identity <path>', description, collect)
}

/** Returns undefined if the options name none. */
export async function readRecipients(options: RecipientOptions): Promise<string[] | undefined> {
  const { recipientsFile = [] } = options
  // One variable of a container may name several keys.
  const recipient = (options.recipient ?? []).flatMap((text) => text.trim().split(/(?<=\bage1\w+)[\s,]+(?=age1)/))
  if (recipient.length + recipientsFile.length === 0) return undefined
  const { joinRecipients, parseRecipient, parseRecipients } = await loadKeys()
  const found: string[] = []
  for (const [index, text] of recipient.entries()) {
    if (/^[\w~./-]*[./][\w./-]*$/.test(text)) throw usageError('--recipient takes a key, and --recipients-file a file')
    found.push(await parseRecipient(text, recipient.length > 1 ? `--recipient number ${index + 1}` : '--recipient'))
  }
  for (const path of recipientsFile) found.push(...(await parseRecipients(await readKeyFile(path), describeFile(path))))
  return joinRecipients(found)
}

/** @param others says for each other file of the command whether it comes from the standard input */
export async function readIdentities(
  { identity = [] }: IdentityOption,
  others: Record<string, boolean>
): Promise<string[]> {
  refuseSharedStdin({ ...others, '--identity': identity.includes(STDIO) })
  const found: string[] = []
  for (const path of new Set(identity)) {
    // The error for a missing file would print the key.
    if (/AGE-SECRET-KEY-/i.test(path)) throw usageError('--identity takes the name of a file, and not the key itself')
    found.push(...(await (await loadKeys()).parseIdentities(await readKeyFile(path), describeFile(path))))
  }
  return found
}
