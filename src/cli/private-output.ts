/** A shell creates the file of `command > file` with the umask, which usually lets every account read it. */
import { fchmodSync, fstatSync } from 'node:fs'
import type { Command } from 'commander'
import { CliError } from './errors.ts'
import { pathOf } from './start/help-layout.ts'

const STDOUT = 1
/** These print an invitation, a token, or what was sealed. */
const PRINT_SECRETS = ['console', 'invite', 'integration add', 'integration export', 'integration renew', 'unseal']
/** With the file `-`, these print a node's key or all requests of its users. */
const PRINT_ARCHIVES = ['backup', 'ledger export']

function printsSecrets(command: Command): boolean {
  const path = pathOf(command)
  return PRINT_SECRETS.includes(path) || (PRINT_ARCHIVES.includes(path) && command.processedArgs[1] === '-')
}

/** Closes that file to other accounts, if it is to get a secret. Call this before the command gives up root. */
export function closeOutputFile(command: Command): void {
  if (!printsSecrets(command)) return
  const output = fstatSync(STDOUT)
  if (!output.isFile() || (output.mode & 0o077) === 0) return
  try {
    fchmodSync(STDOUT, 0o600)
  } catch {
    throw new CliError(
      'other accounts could read the file that gets the output, and this command may not change that: delete the file, run `umask 077`, and repeat the command. On a disk without permissions, put `| cat` before the `>`'
    )
  }
}
