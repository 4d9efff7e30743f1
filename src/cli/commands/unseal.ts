/** `hp-p2p unseal` opens a value or a file that a client has sealed for this user. It needs no node. */

import { writeFile } from 'node:fs/promises'
import type { Command } from 'commander'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { readKeyFile } from '../../client/key-file.ts'
import type { KeyPair } from '../../client/keys.ts'
import { CliError, usageError } from '../errors.ts'
import { readNamedFile, refuseSharedStdin, STDIO } from '../named-file.ts'
import { printableLines, printLine } from '../terminal/output.ts'
import { phraseOption, readPhraseFile, readPipedKey, type UserOptions } from '../user/key-pair.ts'

interface UnsealOptions extends UserOptions {
  output?: string
}

const HELP = `
Example:
  hp-p2p unseal offer.age --key user.key --output offer.pdf
  hp-p2p client ws://localhost:8080 --key user.key --read note | hp-p2p unseal --key user.key`

async function loadKeyPair({ key, phrase }: UnsealOptions): Promise<KeyPair> {
  if (phrase !== undefined && key === undefined) return await readPhraseFile(phrase)
  if (phrase !== undefined || key === undefined) throw usageError('give either --key or --phrase')
  const keyPair = await (key === STDIO ? readPipedKey() : readKeyFile(key))
  if (keyPair === null) throw new CliError(`there is no key file ${key}: name the one that this user connects with`)
  return keyPair
}

async function runUnseal(file: string = STDIO, options: UnsealOptions): Promise<void> {
  if (file === STDIO && process.stdin.isTTY) throw usageError('name the sealed file, or pipe it into this command')
  refuseSharedStdin({ 'the sealed data': file === STDIO, 'the key': (options.key ?? options.phrase) === STDIO })
  const keyPair = await loadKeyPair(options)
  // No other command needs the cipher's code.
  const { unseal } = await import('../../client/seal.ts')
  const plain = await unseal(await readNamedFile(file), keyPair)
  if (options.output !== undefined && options.output !== STDIO) await writeNewFile(options.output, plain)
  else if (process.stdout.isTTY) printLine(printableLines(new TextDecoder().decode(plain)))
  else process.stdout.write(plain)
}

/** An existing file might be readable by others, or be the sealed file itself. */
async function writeNewFile(path: string, content: Uint8Array): Promise<void> {
  await writeFile(path, content, { flag: 'wx', mode: 0o600 }).catch((error: unknown) => {
    throw errorCodeOf(error) === 'EEXIST' ? new CliError(`${path} exists: name a new file`) : error
  })
}

export function addUnsealCommand(program: Command): void {
  program
    .command('unseal')
    .argument('[file]', 'the sealed file or text (default: stdin)')
    .description('Open a file that is sealed for a user, or print a sealed value as JSON.')
    .option('--key <file>', 'the user\u2019s key file')
    .addOption(phraseOption())
    .option('--output <file>', 'write to this new file, with mode 0600 (default: stdout)')
    .addHelpText('after', HELP)
    .action(runUnseal)
}
