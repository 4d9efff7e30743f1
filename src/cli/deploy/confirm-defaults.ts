/**
 * Stops `deploy`, `dev` and `devnet` from replacing a program by one with other defaults of the adapter, until the operator
 * has seen the changes and has confirmed them.
 */
import { adaptedOf, findGeneration } from '../../adapters/index.ts'
import { CliError } from '../errors.ts'
import { describeChangedDefaults } from '../project/adapters/index.ts'
import { printable, printNote } from '../terminal/output.ts'

export interface ConfirmOptions {
  acceptDefaults?: boolean
  dryRun?: boolean
}

/** A program's arguments, and the folder whose bin/ holds its adapter. Without one, the adapter is today's. */
interface Program {
  args: string[]
  findRoot?: () => Promise<string>
}

async function withGeneration({ args, findRoot }: Program) {
  const command = adaptedOf({ args })
  if (command === null) return null
  return { ...command, generation: findRoot ? await findGeneration(await findRoot()) : ('staying' as const) }
}

/** A dry run and a confirmed deploy only print the changes. */
export async function confirmDefaults(current: Program, next: Program, options: ConfirmOptions): Promise<void> {
  const old = await withGeneration(current)
  const now = old && (await withGeneration(next))
  const changes = old && now ? describeChangedDefaults(old, now) : []
  if (changes.length === 0) return
  printNote('The new adapter changes how the program runs:')
  for (const change of changes) printNote(printable(`  - ${change}.`))
  if (options.dryRun || options.acceptDefaults) return
  throw new CliError(
    'the program is not replaced: put the options that you want into "adapteroptions" of contract.json, run `hp-p2p check`, make a backup, and repeat this command with --accept-defaults'
  )
}
