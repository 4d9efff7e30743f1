/** The order of `--help` and of the reference: what most people need comes first, and the rest under its own headings. */
import { type Command, Help, type Option } from 'commander'

/** All commands by heading, each with a summary that fits one line of 80 columns. */
export const COMMAND_GROUPS: Record<string, Record<string, string>> = {
  'Write an application:': {
    init: 'Create a project, with a test and a README',
    dev: 'Run a project on four nodes, and deploy each edit',
    check: 'Find what makes a program differ between nodes',
    client: 'Send requests and reads as a user',
    verify: 'Check a receipt offline'
  },
  'Run a network:': {
    new: 'Create the first node of a network',
    run: 'Run a node in the foreground',
    stop: 'Stop a node',
    service: 'Run a node as a systemd service',
    invite: 'Print an invitation for a new node',
    join: 'Join by an address or invitation, and run the node',
    unl: 'List, add and remove validators',
    deploy: 'Approve a new program for the network',
    integration: 'Connect another system, by token and webhook',
    backup: 'Back up a node into one file',
    restore: 'Restore a node from a backup'
  },
  'Watch a node:': {
    status: 'Show whether the node and its network are healthy',
    doctor: 'Check a node and its machine, and suggest remedies',
    peers: 'List peers, and show why one is not connected',
    console: 'Open the web console of a node',
    logs: 'Show the logs of the node and its contract',
    requests: 'List requests with their answers and errors',
    query: 'Read the data of a node or a backup'
  },
  'Less often:': {
    config: 'List the settings, or change an agreed one',
    ping: 'Measure the round-trip time to a peer',
    id: 'Show the key, the addresses and the network id',
    health: 'Succeed if the node answers, for containers',
    ledger: 'List, verify, export and import ledgers',
    state: 'Hash the state, or compare it with a peer’s',
    replay: 'Re-execute agreed ledgers on a copy',
    unseal: 'Open a sealed file or value',
    completion: 'Print a shell completion script',
    help: 'Print help for a command'
  },
  'After a loss:': {
    rekey: 'Give a node a new key',
    'forget-votes': 'Let a validator vote without its journal',
    recover: 'Continue with new validators after losing quorum'
  },
  'Without a project, or for HotPocket:': {
    devnet: 'Run an example or an executable on a local network'
  }
}

/** The flags that few people need, by heading and command. All others stand first, under "Options". */
export const OPTION_GROUPS: Record<string, Record<string, string[]>> = {
  'Less often:': {
    init: ['--with-client', '--example'],
    dev: ['--base-port', '--exectimeout', '--accept-defaults'],
    devnet: ['--accept-defaults'],
    check: ['--rounds'],
    client: ['--phrase', '--send', '--lines', '--link', '--after', '--cursor', '--count', '--timeout', '--recovery'],
    verify: ['--validators', '--recovery'],
    new: ['--tcpport', '--exectimeout', '--contractid'],
    run: ['--logformat', '--no-logfile'],
    join: ['--tcpport', '--recovery', '--loglevel'],
    'unl add': ['--force'],
    'unl remove': ['--force'],
    deploy: ['--accept-defaults', '--no-try', '--unconfined', '--binary', '--binargs'],
    restore: ['--replay'],
    requests: ['--to', '--recovery'],
    'config set': ['--force'],
    'ledger verify': ['--recovery']
  },
  'For HotPocket:': {
    check: ['--interface'],
    new: ['--hotpocket', '--hpport'],
    join: ['--hpport'],
    devnet: ['--interface']
  }
}

const LISTED = Object.entries(COMMAND_GROUPS).flatMap(([heading, summaries]) =>
  Object.entries(summaries).map(([name, summary]) => ({ heading, name, summary }))
)

/** The words of a command after `hp-p2p`, such as `unl add`. */
export const pathOf = (command: Command): string =>
  command.parent?.parent ? `${pathOf(command.parent)} ${command.name()}` : command.name()

const entryOf = (command: Command) => LISTED.find(({ name }) => name === pathOf(command))

/** Returns the program's own commands in the order of `--help`. */
export function inHelpOrder(commands: readonly Command[]): Command[] {
  const placeOf = (command: Command) => LISTED.findIndex(({ name }) => name === command.name())
  return commands.toSorted((one, other) => placeOf(one) - placeOf(other))
}

function headingOf(command: Command, { long = '' }: Option): string | undefined {
  return Object.keys(OPTION_GROUPS).find((heading) => OPTION_GROUPS[heading]?.[pathOf(command)]?.includes(long))
}

/** Commander's help, with the groups above. */
export class GroupedHelp extends Help {
  #isProgram = false

  override formatHelp(command: Command, helper: Help): string {
    this.#isProgram = command.parent === null
    for (const option of command.options) {
      const heading = headingOf(command, option)
      if (heading !== undefined) option.helpGroup(heading)
    }
    for (const each of this.#isProgram ? this.visibleCommands(command) : []) {
      const entry = entryOf(each)
      if (entry !== undefined) each.helpGroup(entry.heading).summary(entry.summary)
    }
    return super.formatHelp(command, helper)
  }

  override visibleCommands(command: Command): Command[] {
    const commands = super.visibleCommands(command)
    return command.parent === null ? inHelpOrder(commands) : commands
  }

  /** Nearly every command has options, and the summaries need the room. */
  override subcommandTerm(command: Command): string {
    const term = super.subcommandTerm(command)
    return this.#isProgram ? term.replace(' [options]', '') : term
  }

  /** Commander would order the headings by the order in which their first items were declared. */
  override groupItems<T extends Command | Option>(
    declared: T[],
    visible: T[],
    groupOf: (item: T) => string
  ): Map<string, T[]> {
    const headings = Object.keys(this.#isProgram ? COMMAND_GROUPS : OPTION_GROUPS)
    const groups = [...super.groupItems(declared, visible, groupOf)]
    return new Map(groups.sort(([one], [other]) => headings.indexOf(one) - headings.indexOf(other)))
  }
}
