/** Builds the tree of commands. help-layout.ts orders `--help`. */
import type { Command } from 'commander'
import { createRootCommand } from './root-command.ts'

/** The modules that add commands, each with its frequent ones. Those start sooner without all the other modules. */
export const MODULES: [load: () => Promise<(program: Command) => void>, ...frequent: string[]][] = [
  [async () => (await import('../commands/init.ts')).addInitCommand],
  [async () => (await import('../commands/dev.ts')).addDevCommand],
  [async () => (await import('../commands/devnet.ts')).addDevnetCommand, 'devnet'],
  [async () => (await import('../commands/client.ts')).addClientCommand, 'client'],
  [async () => (await import('../receipts/verify-command.ts')).addVerifyCommand],
  [async () => (await import('../commands/unseal.ts')).addUnsealCommand],
  [async () => (await import('../commands/check.ts')).addCheckCommand],
  [async () => (await import('../commands/replay.ts')).addReplayCommand],
  [async () => (await import('../commands/directory.ts')).addDirectoryCommands, 'new'],
  [async () => (await import('../commands/run.ts')).addRunCommand, 'run'],
  [async () => (await import('../commands/stop.ts')).addStopCommand, 'stop'],
  [async () => (await import('../commands/service.ts')).addServiceCommands],
  [async () => (await import('../commands/backup.ts')).addBackupCommands],
  [async () => (await import('../commands/invite.ts')).addInviteCommand],
  [async () => (await import('../commands/join.ts')).addJoinCommand],
  [async () => (await import('../commands/deploy.ts')).addDeployCommand, 'deploy'],
  [async () => (await import('../commands/integration.ts')).addIntegrationCommands],
  [async () => (await import('../commands/unl.ts')).addUnlCommands, 'unl'],
  [async () => (await import('../commands/config.ts')).addConfigCommands, 'config'],
  [async () => (await import('../commands/recover.ts')).addRecoverCommand],
  [async () => (await import('../commands/show.ts')).addShowCommands, 'health', 'status'],
  [async () => (await import('../commands/doctor.ts')).addDoctorCommand],
  [async () => (await import('../commands/logs.ts')).addLogsCommand, 'logs'],
  [async () => (await import('../commands/console.ts')).addConsoleCommand],
  [async () => (await import('../commands/peers.ts')).addPeersCommands, 'peers'],
  [async () => (await import('../commands/requests.ts')).addRequestsCommand],
  [async () => (await import('../commands/query.ts')).addQueryCommand],
  [async () => (await import('../commands/ledger.ts')).addLedgerCommands, 'ledger'],
  [async () => (await import('../commands/state.ts')).addStateCommands, 'state'],
  [async () => (await import('../commands/completion.ts')).addCompletionCommand]
]

/** Returns the whole program, or for the name of a frequent command only its module's part. */
export async function createProgram(name = ''): Promise<Command> {
  const own = MODULES.find(([, ...frequent]) => frequent.includes(name))
  const program = createRootCommand()
  for (const add of await Promise.all((own ? [own] : MODULES).map(([load]) => load()))) add(program)
  return own ? program : program.helpCommand('help [command]', 'print help for a command')
}
