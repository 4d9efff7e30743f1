import { existsSync } from 'node:fs'
import { copyFile, rm } from 'node:fs/promises'
import { basename, join, resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { acquireNodeLock } from '../../admin/index.js'
import { CONFIG_KEY_NAMES, CONFIG_KEYS, createContractDir, loadConfig, rekeyContractDir } from '../../config/index.js'
import { shellWord } from '../../shell-word.js'
import { readDevkitFolder } from '../devnet/devkit.js'
import { withContract } from '../devnet/network.js'
import { CliError, usageError } from '../errors.js'
import { identify } from '../identity.js'
import { adviseOnKey, readAgreed } from '../new-key.js'
import { loadNode } from '../node-api.js'
import { portOrOff, requireContractDir } from '../options.js'
import { printable, printFields, printLine, printNote, printValue } from '../output.js'
import { findContract } from '../own-program.js'

interface NewOptions {
  binary?: string
  binargs?: string
  peerport?: number
  pubport?: number
  hpport?: number
  tcpport?: number
  contractid?: string
  hotpocket?: string
  json?: boolean
}

/** A contract's folder may not choose the node's own settings, such as its sandbox or who gets its key. */
const KEYS_OF_CONTRACT = [
  'binary',
  'binargs',
  'pubmaxsize',
  ...CONFIG_KEY_NAMES.filter((name) => CONFIG_KEYS[name].scope === 'network')
]

async function createForHotPocket(dir: string, folder: string, options: NewOptions, extra: object): Promise<void> {
  const { keys = {}, note, install } = await readDevkitFolder(folder, dir)
  const taken = Object.entries(keys).filter(([name]) => KEYS_OF_CONTRACT.includes(name))
  await createContractDir(dir, { ...options, extra: { ...Object.fromEntries(taken), ...extra } })
  try {
    await install(dir, 0)
    await loadConfig(dir)
  } catch (error) {
    await rm(dir, { recursive: true, force: true })
    throw error
  }
  if (note !== null) printNote(note)
  const left = Object.keys(keys).filter((name) => !KEYS_OF_CONTRACT.includes(name))
  printNote(`note: a devnet would also set ${printable(left.join(', '))}; put into cfg/hp.cfg what the contract needs`)
}

async function createForProject(dir: string, folder: string, options: NewOptions, extra: object): Promise<void> {
  if (options.binargs !== undefined)
    throw usageError(`${folder} names its arguments in contract.json: leave out --binargs`)
  await withContract(resolve(folder), undefined, async ({ binary, binargs, install, note }) => {
    await createContractDir(dir, { ...options, binary, binargs, extra: { ...extra } })
    await install(dir).catch(async (error: unknown) => {
      await rm(dir, { recursive: true, force: true })
      throw error
    })
    if (note !== null) printNote(note)
  })
}

async function runNew(dir: string, options: NewOptions): Promise<void> {
  const project = options.binary && existsSync(join(options.binary, 'contract.json')) ? options.binary : null
  const { program, ...contract } = await findContract(project === null ? options.binary : undefined, options.binargs)
  const extra = options.contractid === undefined ? {} : { contractid: options.contractid }
  if (project !== null) await createForProject(dir, project, options, extra)
  else if (options.hotpocket === undefined) await createContractDir(dir, { ...options, ...contract, extra })
  else await createForHotPocket(dir, options.hotpocket, options, extra)
  if (program !== null) {
    // Follows a link, whose target may not be there on another machine.
    await copyFile(program, join(dir, 'bin', basename(program))).catch(async (error: unknown) => {
      // Removing the directory lets the operator retry the same command.
      await rm(dir, { recursive: true, force: true })
      throw error
    })
  }
  const ready = await loadConfig(dir).catch(() => null)
  const config = ready ?? (await loadConfig(dir, { checkFiles: false }))
  const { binary } = config.contract
  const id = identify(config)
  if (options.json) return printValue({ dir, ...id, binary })
  const copied = program && `${join(dir, 'bin', basename(program))}, copied from ${program}`
  const built = project && `${join(dir, 'bin')}, built from ${project}`
  printFields([
    ['directory', dir],
    ['public key', id.publicKey],
    ['peer id', id.peerId],
    ['contract', copied ?? built ?? [binary, ...config.contract.args].join(' ')]
  ])
  for (const warning of config.warnings) printNote(`note: ${warning}`)
  const missing = ready === null ? ` put the contract's program, executable, at ${binary}, then` : ''
  printLine(
    `Next:${missing} \`hp-p2p run ${shellWord(dir)}\`; other nodes come with \`hp-p2p invite\` and \`hp-p2p join\`.`
  )
}

async function runRekey(dir: string, options: { json?: boolean }): Promise<void> {
  await requireContractDir(dir)
  const agreed = await readAgreed(dir)
  const lock = await acquireNodeLock(dir, 'command')
  try {
    const result = await rekeyContractDir(dir)
    const id = identify(await loadConfig(dir, { checkFiles: false }))
    if (options.json) return printValue({ dir, oldPublicKey: result.oldPublicKey, ...id, dropped: result.dropped })
    printFields([
      ['public key', id.publicKey],
      ['peer id', id.peerId],
      ['old key', result.oldPublicKey ?? '-'],
      ['dropped', result.dropped.length === 0 ? '-' : result.dropped.map((name) => `hist/${name}`).join(', ')]
    ])
    for (const line of adviseOnKey(agreed, result)) printLine(line)
  } finally {
    await lock.release()
  }
}

async function runForgetVotes(dir: string, options: { json?: boolean }): Promise<void> {
  await requireContractDir(dir)
  if ((await readAgreed(dir)) === null) throw new CliError(`${dir} has no ledgers yet: it has never voted`)
  await (await loadNode()).forgetVotes(dir)
  const { publicKey } = identify(await loadConfig(dir, { checkFiles: false }))
  if (options.json) return printValue({ dir, publicKey })
  printLine(`Validator ${publicKey} votes again from its next start on.`)
}

export function addDirectoryCommands(program: Command): void {
  program
    .command('new <dir>')
    .description('Make a contract directory with a fresh key pair.')
    .option(
      '--binary <path>',
      'the contract: a program of yours or a project of `init`, which is copied to bin/; an installed one, such as /usr/bin/python3; or bin/NAME for one that you will put there'
    )
    .option(
      '--binargs <args>',
      'its arguments, split on spaces; the program that an installed one is to run, such as contract.py, is copied to bin/'
    )
    .addOption(
      new Option(
        '--hotpocket <folder>',
        'a HotPocket 0.6 contract with its state, in a folder as for hpdevkit'
      ).conflicts(['binary', 'binargs'])
    )
    .option('--peerport <port>', 'port for peers, libp2p over WebSocket; 0 for off', portOrOff)
    .option('--tcpport <port>', 'port for peers, libp2p over TCP; 0 for off', portOrOff)
    .option('--pubport <port>', 'port for users; 0 for off', portOrOff)
    .option('--hpport <port>', 'port for HotPocket 0.6 clients; 0 for off', portOrOff)
    .option('--contractid <text>', 'name of the contract, the same on every node')
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      '\nExample:\n  hp-p2p new ./node1 --binary ./contract.sh\n  hp-p2p new ./node2 --binary /usr/bin/python3 --binargs contract.py --pubport 8081 --peerport 22861'
    )
    .action(runNew)
  program
    .command('rekey <dir>')
    .description('Give a copied contract directory keys of its own; peer store and journal of the old key are dropped.')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  cp -r node1 node2 && hp-p2p rekey ./node2')
    .action(runRekey)
  program
    .command('forget-votes <dir>')
    .description(
      'Let a validator without its journal vote at its next start: where it is the only one, or so many were restored or lost theirs together that no ledger closes.'
    )
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      `
Run it on every validator that waits, while all of them are stopped and each has the newest ledgers there are. A validator
that may have voted on a ledger that others still know would contradict itself: where only a few lost their journals, wait.

Example:
  hp-p2p forget-votes ./node1`
    )
    .action(runForgetVotes)
}
