/** Declares `hp-p2p deploy` and its arguments. The work is in ../deploy, which is loaded only when it is needed. */
import type { Command } from 'commander'
import { isContractDir } from '../../config/index.ts'
import { hasConfig, placeDirs } from '../default-dir.ts'
import type { DeployOptions } from '../deploy/deploy.ts'
import { usageError } from '../errors.ts'
import { addWaitOption } from '../operator/approvals.ts'
import { requireContractDir } from '../options.ts'
import { acceptDefaultsOption, adapterOption } from '../project/adapters/index.ts'
import { addDenyOption } from '../project/grants.ts'

async function runDeploy(words: string[], options: DeployOptions & { list?: boolean }): Promise<void> {
  const named = options.list ? undefined : words.at(-1)
  if (!options.list && (named === undefined || (await isContractDir(named))))
    throw usageError('the program is missing: a file, folder or hash comes last; --list shows the deployed programs')
  // Whoever gives these means to look at the program, and must not approve it by an oversight.
  if ((options.unconfined || options.try === false) && !options.dryRun)
    throw usageError('--no-try and --unconfined apply only with --dry-run: nothing is approved')
  const dirs = named === undefined ? words : words.slice(0, -1)
  for (const dir of dirs) await requireContractDir(dir)
  const { deploy, listDeployments } = await import('../deploy/deploy.ts')
  await (named === undefined ? listDeployments(dirs[0] as string, options) : deploy(dirs, named, options))
}

const ABOUT = `
<program> is a file, a folder, the hash of a program that a peer has, "previous" or "original". It replaces bin/ on every
node once a quorum of validators has approved it. The state stays. To withdraw an approval, deploy the current program.
If its first execution fails, the network rolls back to the previous program.
After a rollback, "previous" is the abandoned program, and gets a warning. With several operators, roll back by hash.
A folder's build runs outside the sandbox, also in a dry run. Name another party's program by its hash.
--wait succeeds only once the program has been executed without a failure, and the validators have agreed on the result.

Example:
  hp-p2p deploy ./node1 ./contract --dry-run
  hp-p2p deploy ./node1 ./contract --wait
  hp-p2p deploy ./node2 <hash> --dry-run
  hp-p2p deploy net/node* previous`

export function addDeployCommand(program: Command): void {
  const command = program.command('deploy')
  placeDirs(command, () => {
    const after = command.opts().list ? 0 : 1
    return { first: 0, after, isMissing: (words) => words.length === after && !words.some(hasConfig) }
  })
  addDenyOption(addWaitOption(command))
    .argument('[dir...]', 'directories of running validators, then the program')
    .usage('[options] [dir...] <program>')
    .description('Approve a new program for the whole network; nodes fetch it from each other.')
    .option(
      '--dry-run',
      "show the hash and what would change, try the program on a copy of the node's state, and approve nothing"
    )
    .option('--no-try', 'with --dry-run: do not run the program')
    .option('--unconfined', 'with --dry-run: try a hash even without a sandbox, or with network access')
    .addOption(acceptDefaultsOption())
    .option('--list', 'show the deployed and the pending programs')
    .option('--binary <program>', 'what to start: a deployed file or an interpreter')
    .option('--binargs <arguments>', 'its arguments, separated by spaces')
    .addOption(adapterOption())
    .option('--json', 'print JSON')
    .addHelpText('after', ABOUT)
    .action(runDeploy)
}
