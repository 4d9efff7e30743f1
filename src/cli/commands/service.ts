/** Declares `hp-p2p service`. The work is in ../service, which is loaded only when it is needed. */
import type { Command } from 'commander'
import { addRecipientOptions } from '../operator/age-options.ts'
import { onlyOnce } from '../options.ts'
import type { InstallOptions } from '../service/install.ts'
import type { PlanOptions } from '../service/plan.ts'

const ABOUT = `
It moves the stopped node to /var/lib/hp-p2p, under the account hp-p2p, makes a backup, and ends with \`doctor\`.
Run it again after an upgrade, an edit of hp.cfg or an interruption.
That restarts the node, and keeps its domain, its Node.js, its recipients and its destination.
--copy-to takes its remote from /etc/hp-p2p/rclone.conf.
--restic takes its repository and password from /etc/hp-p2p/restic.env.

Example:
  sudo hp-p2p service install ./node1 --domain north.orders.example
  sudo hp-p2p service install node1 --recipients-file recipients.txt --copy-to offsite:bucket/backups
  sudo hp-p2p status`

export function addServiceCommands(program: Command): void {
  const service = program
    .command('service')
    .description('Run a node as a systemd service.')
    .addHelpText('after', '\nExample:\n  sudo hp-p2p service install ./node1')
  const install = service
    .command('install <dir>')
    .description('Install a node as a service that starts at boot, and is backed up each night.')
    .option('--domain <name>', 'serve users at https://<name>, through Caddy')
    .option('--node <path>', 'run the service on this Node.js, such as /opt/node26/bin/node')
  addRecipientOptions(install)
    .option('--copy-to <remote:path>', 'copy the encrypted backups to this rclone destination', onlyOnce('--copy-to'))
    .option('--restic', 'keep the backups in a restic repository, which stores only what has changed')
    .option('--reset-backups', 'forget the recipients and the destination of an earlier installation')
    .option('--dry-run', 'print the steps, and change nothing')
    .addHelpText('after', ABOUT)
    .action(async (dir: string, options: InstallOptions) =>
      (await import('../service/install.ts')).installService(dir, options)
    )
  service
    .command('remove <dir>')
    .description('Stop a service, and delete its units and its site. The key, the data and the backups stay.')
    .option('--dry-run', 'print the steps, and change nothing')
    .addHelpText('after', '\nExample:\n  sudo hp-p2p service remove node1')
    .action(async (dir: string, options: PlanOptions) =>
      (await import('../service/remove.ts')).removeService(dir, options)
    )
}
