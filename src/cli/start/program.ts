/** Builds the tree of commands. help-layout.ts orders `--help`. */
import type { Command } from 'commander'
import { createRootCommand } from './root-command.ts'

/** The modules that add commands, each with their names. `completion` has none, because it describes all the others. */
const MODULES: [load: () => Promise<(program: Command) => void>, ...names: string[]][] = [
  [async () => (await import('../commands/init.ts')).addInitCommand, 'init'],
  [async () => (await import('../commands/dev.ts')).addDevCommand, 'dev'],
  [async () => (await import('../commands/devnet.ts')).addDevnetCommand, 'devnet'],
  [async () => (await import('../commands/client.ts')).addClientCommand, 'client'],
  [async () => (await import('../receipts/verify-command.ts')).addVerifyCommand, 'verify'],
  [async () => (await import('../commands/unseal.ts')).addUnsealCommand, 'unseal'],
  [async () => (await import('../commands/check.ts')).addCheckCommand, 'check'],
  [async () => (await import('../commands/replay.ts')).addReplayCommand, 'replay'],
  [async () => (await import('../commands/directory.ts')).addDirectoryCommands, 'new', 'rekey', 'forget-votes'],
  [async () => (await import('../commands/run.ts')).addRunCommand, 'run'],
  [async () => (await import('../commands/stop.ts')).addStopCommand, 'stop'],
  [async () => (await import('../commands/service.ts')).addServiceCommands, 'service'],
  [async () => (await import('../commands/backup.ts')).addBackupCommands, 'backup', 'restore'],
  [async () => (await import('../commands/invite.ts')).addInviteCommand, 'invite'],
  [async () => (await import('../commands/join.ts')).addJoinCommand, 'join'],
  [async () => (await import('../commands/deploy.ts')).addDeployCommand, 'deploy'],
  [async () => (await import('../commands/integration.ts')).addIntegrationCommands, 'integration'],
  [async () => (await import('../commands/unl.ts')).addUnlCommands, 'unl'],
  [async () => (await import('../commands/config.ts')).addConfigCommands, 'config'],
  [async () => (await import('../commands/recover.ts')).addRecoverCommand, 'recover'],
  [async () => (await import('../commands/show.ts')).addShowCommands, 'id', 'status', 'health'],
  [async () => (await import('../commands/doctor.ts')).addDoctorCommand, 'doctor'],
  [async () => (await import('../commands/logs.ts')).addLogsCommand, 'logs'],
  [async () => (await import('../commands/console.ts')).addConsoleCommand, 'console'],
  [async () => (await import('../commands/peers.ts')).addPeersCommands, 'peers', 'ping'],
  [async () => (await import('../commands/requests.ts')).addRequestsCommand, 'requests'],
  [async () => (await import('../commands/query.ts')).addQueryCommand, 'query'],
  [async () => (await import('../commands/ledger.ts')).addLedgerCommands, 'ledger'],
  [async () => (await import('../commands/state.ts')).addStateCommands, 'state'],
  [async () => (await import('../commands/completion.ts')).addCompletionCommand]
]

/** Returns the whole program, or for the name of a command only its module's part, which starts sooner. */
export async function createProgram(name = ''): Promise<Command> {
  const own = MODULES.find(([, ...names]) => names.includes(name))
  const program = createRootCommand()
  for (const add of await Promise.all((own ? [own] : MODULES).map(([load]) => load()))) add(program)
  return own ? program : program.helpCommand('help [command]', 'print help for a command')
}
