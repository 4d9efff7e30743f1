/** Declares `hp-p2p dev` and its options. The work is in ../project/dev.ts, which is loaded only when it is needed. */

import type { Command } from 'commander'
import { DEFAULT_NODES, NODES_MAX } from '../devnet/ports.ts'
import { portNumber, wholeNumber } from '../options.ts'
import { acceptDefaultsOption, adapterOption } from '../project/adapters/index.ts'
import type { DevOptions } from '../project/dev.ts'
import { execTimeoutOption } from '../project/exec-timeout.ts'

const ABOUT = `
Each line that you type is a message to the contract. "/read <message>" sends a read, and "/reset" starts afresh.

Example:
  hp-p2p dev
  echo 'add 5' | hp-p2p dev --once
  printf 'invite bob\\n/user bob\\njoin\\n' | hp-p2p dev --once --user alice`

export function addDevCommand(program: Command): void {
  program
    .command('dev')
    .argument('[project]', 'a folder with a contract.json, as created by `init`', '.')
    .description('Run a project on a local network, and deploy each saved edit to all nodes.')
    .option('--reset', 'discard the state and ledgers of earlier runs')
    .option(
      '--once',
      'for tests: send the lines of stdin, or else the sample inputs, to a temporary network; print the answers'
    )
    .option('--user <user>', 'with --once: send as this name or key file, until a line "/user <user>" names another')
    .option('-n, --nodes <n>', `number of nodes (default ${DEFAULT_NODES})`, wholeNumber(1, NODES_MAX))
    .option('--base-port <port>', 'the first port; each node takes ten (default 8080, or free ones)', portNumber)
    .addOption(adapterOption())
    .addOption(execTimeoutOption())
    .addOption(acceptDefaultsOption())
    .addHelpText('after', ABOUT)
    .action(async (project: string, options: DevOptions) =>
      (await import('../project/dev.ts')).runDev(project, options)
    )
}
