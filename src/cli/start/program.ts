/** Builds the tree of commands. help-layout.ts orders `--help`. */
import type { Command } from 'commander'
import { createRootCommand } from './root-command.js'

/** The modules that add commands, each with its frequent ones. Those start sooner without all the other modules. */
export const MODULES: [load: () => Promise<(program: Command) => void>, ...frequent: string[]][] = [
  [async () => (await import('../commands/init.js')).addInitCommand],
  [async () => (await import('../commands/dev.js')).addDevCommand],
  [async () => (await import('../commands/devnet.js')).addDevnetCommand, 'devnet'],
  [async () => (await import('../commands/client.js')).addClientCommand, 'client'],
  [async () => (await import('../receipts/verify-command.js')).addVerifyCommand],
  [async () => (await import('../commands/unseal.js')).addUnsealCommand],
  [async () => (await import('../commands/check.js')).addCheckCommand],
  [async () => (await import('../commands/replay.js')).addReplayCommand],
  [async () => (await import('../commands/directory.js')).addDirectoryCommands, 'new'],
  [async () => (await import('../commands/run.js')).addRunCommand, 'run'],
  [async () => (await import('../commands/stop.js')).addStopCommand, 'stop'],
  [async () => (await import('../commands/service.js')).addServiceCommands],
  [async () => (await import('../commands/backup.js')).addBackupCommands],
  [async () => (await import('../commands/invite.js')).addInviteCommand],
  [async () => (await import('../commands/join.js')).addJoinCommand],
  [async () => (await import('../commands/deploy.js')).addDeployCommand, 'deploy'],
  [async () => (await import('../commands/integration.js')).addIntegrationCommands],
  [async () => (await import('../commands/unl.js')).addUnlCommands, 'unl'],
  [async () => (await import('../commands/config.js')).addConfigCommands, 'config'],
  [async () => (await import('../commands/recover.js')).addRecoverCommand],
  [async () => (await import('../commands/show.js')).addShowCommands, 'health', 'status'],
  [async () => (await import('../commands/doctor.js')).addDoctorCommand],
  [async () => (await import('../commands/logs.js')).addLogsCommand, 'logs'],
  [async () => (await import('../commands/console.js')).addConsoleCommand],
  [async () => (await import('../commands/peers.js')).addPeersCommands, 'peers'],
  [async () => (await import('../commands/requests.js')).addRequestsCommand],
  [async () => (await import('../commands/query.js')).addQueryCommand],
  [async () => (await import('../commands/ledger.js')).addLedgerCommands, 'ledger'],
  [async () => (await import('../commands/state.js')).addStateCommands, 'state'],
  [async () => (await import('../commands/completion.js')).addCompletionCommand]
]

/** Returns the whole program, or for the name of a frequent command only its module's part. */
export async function createProgram(name = ''): Promise<Command> {
  const own = MODULES.find(([, ...frequent]) => frequent.includes(name))
  const program = createRootCommand()
  for (const add of await Promise.all((own ? [own] : MODULES).map(([load]) => load()))) add(program)
  return own ? program : program.helpCommand('help [command]', 'print help for a command')
}
