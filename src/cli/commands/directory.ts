/**
 * The commands that create or alter a node directory, which holds one node's keys, settings, program, ledgers and
 * state: `new` creates it, and `rekey` replaces its key.
 */

import { existsSync } from 'node:fs'
import { readdir, realpath } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { type Command, Option } from 'commander'
import type { History } from '../../base/model/history.ts'
import { DirectoryError } from '../../base/system/directory-error.ts'
import { acquireNodeLock } from '../../base/system/directory-lock.ts'
import { makeDurable } from '../../base/util/durable-file.ts'
import { exists, removeAll } from '../../base/util/files.ts'
import { listSome } from '../../base/util/format.ts'
import { pythonVersionIn } from '../../base/util/interpreters.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { CONFIG_KEY_NAMES, CONFIG_KEYS, contractPaths, createContractDir, loadConfig } from '../../config/index.ts'
import { saveDefaultName } from '../../config/names.ts'
import { hasSecretName } from '../../governance/programs/left-out.ts'
import { byPath } from '../../governance/programs/manifest.ts'
import { readDevkitFolder } from '../devnet/devkit.ts'
import { CliError, usageError } from '../errors.ts'
import { readHistory } from '../operator/history-option.ts'
import { identify } from '../operator/identity.ts'
import { untilSignal } from '../operator/long-task.ts'
import {
  adviseOnEntry,
  adviseOnKey,
  keepOldKey,
  loadRekey,
  readAgreed,
  refuseCopiesOfKey
} from '../operator/new-key.ts'
import { describeOwnName, nameOption } from '../operator/node-names.ts'
import { describeKind, warnIfExposed } from '../operator/open-network.ts'
import { findContract, findImportsBehind } from '../operator/own-program.ts'
import { ONE_TIME_USERS, warnIfUnsignedRefused } from '../operator/signed-only.ts'
import { addPortOptions, type JsonOption, type PortOptions, requireContractDir } from '../options.ts'
import { type AdapterChoice, adapterOption, isAdapter, moveSeedDataToState } from '../project/adapters/index.ts'
import { type ExecTimeoutOption, execTimeoutOption, warnOfLongBudget } from '../project/exec-timeout.ts'
import { foundingKeysOf, SIGNED_ONLY } from '../project/founding.ts'
import { addGrantOptions, decideOnNeeds, type GrantOptions } from '../project/grants.ts'
import { type PrepareOptions, type Program, prepareProgram, writeProgram } from '../project/prepare.ts'
import { buildAsOwner, lookAsOwner, withReadableFolder } from '../sudo/build.ts'
import { printable, printFields, printLine, printNote, printValue } from '../terminal/output.ts'
import { inWorkFolder } from '../work-folder.ts'
import { addForgetVotesCommand } from './forget-votes.ts'

interface NewOptions extends JsonOption, PortOptions, GrantOptions, ExecTimeoutOption {
  binary?: string
  binargs?: string
  adapter?: AdapterChoice
  open?: boolean
  name?: string
  contractid?: string
  history?: History
  hotpocket?: string
  unsignedinputs?: 'on' | 'off'
}

/** A contract's folder may not choose the node's own settings, such as the sandbox or access to the secret key. */
const KEYS_OF_CONTRACT = [
  'binary',
  'binargs',
  'pubmaxsize',
  ...CONFIG_KEY_NAMES.filter((name) => CONFIG_KEYS[name].scope === 'network')
]

/** Fills a new directory durably. A failure removes it, so that the operator can retry the same command. */
async function fillNew(dir: string, fill: () => Promise<void>): Promise<void> {
  try {
    await fill()
    await makeDurable(dir)
  } catch (error) {
    await removeAll(dir)
    throw error
  }
}

async function createForHotPocket(dir: string, folder: string, options: NewOptions, extra: object): Promise<void> {
  const { keys = {}, note, install } = await readDevkitFolder(folder, dir, { mode: 'private' })
  const taken = Object.entries(keys).filter(([name]) => KEYS_OF_CONTRACT.includes(name))
  await createContractDir(dir, { ...options, extra: { ...Object.fromEntries(taken), ...extra } })
  await fillNew(dir, async () => {
    await install(dir, 0)
    await loadConfig(dir)
  })
  if (note !== null) printNote(note)
  // HotPocket's contracts may read such files, so they are copied all the same.
  const secrets = (await readdir(contractPaths(dir).state, { recursive: true })).filter((path) =>
    hasSecretName(basename(path))
  )
  if (secrets.length > 0)
    printNote(
      printable(
        `warning: every node that joins gets the state, and with it ${listSome(secrets)}: remove any secret before the first start`
      )
    )
  const left = Object.keys(keys).filter((name) => !KEYS_OF_CONTRACT.includes(name))
  printNote(`note: a devnet would also set ${printable(left.join(', '))}; put into cfg/hp.cfg what the contract needs`)
}

/** Joins the programs of single files, which all have the same command. */
function joinFiles(first: Program, second: Program): Program {
  const files = [...first.manifest.files, ...second.manifest.files].sort(byPath)
  const isOfSecond = (path: string) => second.manifest.files.some((file) => file.path === path)
  const sourceOf = (path: string) => (isOfSecond(path) ? second : first).sourceOf(path)
  return { ...first, manifest: { ...first.manifest, files }, sourceOf, notes: [...first.notes, ...second.notes] }
}

/**
 * Creates the directory only after the program is built and checked, and the operator has granted or denied each
 * permission that it asks for.
 */
async function createWithProgram(
  dir: string,
  paths: string[],
  options: NewOptions & Pick<PrepareOptions, 'command'>,
  extra: object,
  foundingKeys?: (program: Program) => Promise<object>
): Promise<void> {
  await untilSignal((signal) =>
    inWorkFolder('build', async (workDir) => {
      const { binary: _, ...given } = options
      const target = { network: null, recoveries: [] }
      const programs: (Program & { keys: object | undefined })[] = []
      for (const path of paths) {
        const build = async (workDir: string) => {
          const built = await prepareProgram(path, { ...given, workDir, signal, target, mayFallBack: true })
          return { ...built, keys: await foundingKeys?.(built) }
        }
        programs.push(await buildAsOwner(path, workDir, build))
      }
      const program = (programs as Program[]).reduce(joinFiles)
      warnOfLongBudget(program.manifest, options)
      const { binary, args: binargs, settings } = program.manifest
      const keys = {
        ...programs[0]?.keys,
        ...extra,
        ...(settings && { binsettings: settings }),
        ...decideOnNeeds(program.manifest, options)
      }
      await createContractDir(dir, { ...options, binary, binargs, extra: keys })
      await fillNew(dir, async () => {
        await writeProgram(program, dir)
        await moveSeedDataToState(program.manifest, dir)
        signal.throwIfAborted()
      })
      for (const note of new Set(program.notes)) printNote(printable(note))
    })
  )
}

async function runNew(dir: string, options: NewOptions): Promise<void> {
  const { binary: named, binargs } = options
  const isProject = await lookAsOwner(named, async () => named && existsSync(join(named, 'contract.json')))
  const project = isProject ? (named as string) : null
  if (project !== null && options.binargs !== undefined)
    throw usageError(`${project} names its arguments in contract.json: leave out --binargs`)
  if (isAdapter(options.adapter) && options.binary === undefined) throw usageError('--adapter needs --binary')
  const whole = project ?? (isAdapter(options.adapter) ? (options.binary as string) : null)
  const { files, ...contract } = await lookAsOwner(named, () =>
    findContract(whole === null ? named : undefined, binargs)
  )
  const [program, ...brought] = files
  // A project and a HotPocket contract bring their own defaults.
  const isBare = whole === null && options.hotpocket === undefined
  const extra = {
    ...(isBare && options.unsignedinputs === undefined && { ...SIGNED_ONLY, binsettings: [ONE_TIME_USERS] }),
    ...(options.name !== undefined && { name: options.name }),
    ...(options.exectimeout !== undefined && { exectimeout: options.exectimeout }),
    ...(options.history !== undefined && { history: options.history }),
    ...(options.unsignedinputs && { unsignedinputs: options.unsignedinputs }),
    ...(options.open && { restrict: false }),
    ...(options.contractid !== undefined && { contractid: options.contractid })
  }
  if (whole !== null)
    await createWithProgram(dir, [whole], options, extra, (program) => foundingKeysOf(project, program))
  else if (program !== undefined) {
    const command = { binary: contract.binary as string, args: CONFIG_KEYS.binargs.read(contract.binargs ?? []) }
    await createWithProgram(dir, files, { ...options, command }, extra)
    if (brought.length > 0)
      printNote(
        printable(`note: the program gets a read-only copy of ${listSome(brought)}, which every peer can fetch`)
      )
    const behind = await lookAsOwner(program, () => findImportsBehind(files))
    if (behind.length > 0)
      printNote(
        printable(
          `warning: the script imports ${listSome(behind)}: copy that into ${join(dir, 'bin')}, or it will fail`
        )
      )
  } else {
    const keys = { ...extra, ...decideOnNeeds({ binary: '', args: [] }, options) }
    if (options.hotpocket === undefined) await createContractDir(dir, { ...options, ...contract, extra: keys })
    else await withReadableFolder(options.hotpocket, (folder) => createForHotPocket(dir, folder, options, keys))
  }
  await saveDefaultName(dir)
  const ready = await loadConfig(dir).catch(() => null)
  const config = ready ?? (await loadConfig(dir, { checkFiles: false }))
  const { binary } = config.contract
  const id = identify(config)
  const remedy = 'make it without --open, or set "restrict": true in cfg/hp.cfg'
  warnIfExposed(config.contract.settings, config.network.restrict, remedy)
  warnIfUnsignedRefused(config.consensus.signedOnly === true, config.contract.settings)
  if (options.json) return printValue({ dir, ...id, binary })
  const copied = program && `${join(dir, 'bin', basename(program))}, copied from ${program}`
  const built = project
    ? `${join(dir, 'bin')}, built from ${project}`
    : whole && `${whole}, with the ${options.adapter} adapter`
  printFields([
    ['directory', dir],
    ['public key', id.publicKey],
    ['peer id', id.peerId],
    ['name', describeOwnName(config.network.name)],
    ['contract', copied ?? built ?? [binary, ...config.contract.args].join(' ')]
  ])
  printLine(`The network is ${describeKind(config.network.restrict)}.`)
  if (options.hotpocket === undefined && config.consensus.signedOnly)
    printLine(
      'The network takes only signed inputs (`unsignedinputs` is off). That cannot change after the first start.'
    )
  for (const warning of config.warnings) printNote(`note: ${warning}`)
  const python = pythonVersionIn(basename(binary))
  const lacking = python === null ? `the contract's program, executable, at ${binary}` : `Python ${python} on the PATH`
  const missing = ready === null ? ` put ${lacking}, then` : ''
  printLine(
    `Next:${missing} \`hp-p2p run ${shellWord(dir)}\`; add other nodes with \`hp-p2p join\` and \`hp-p2p unl add\`.`
  )
}

async function runRekey(dir: string, options: JsonOption & { force?: boolean }): Promise<void> {
  await requireContractDir(dir)
  const agreed = await readAgreed(dir)
  await using _lock = await acquireNodeLock(dir, 'command').catch((error: unknown) => {
    if (!(error instanceof DirectoryError) || error.code !== 'already-running') throw error
    // If the operator simply stopped and rekeyed it, the network would lose a validator that it still counts on.
    throw new CliError(`${error.message}; if it is a validator, \`hp-p2p unl remove\` its key before that`)
  })
  if (options.force) await refuseCopiesOfKey(dir)
  const keptIn = options.force ? null : await keepOldKey(dir, agreed)
  // The directory is usually a fresh copy, and `cp` syncs nothing.
  await makeDurable(await realpath(dir))
  const result = await (await loadRekey()).rekeyContractDir(dir)
  const config = await loadConfig(dir, { checkFiles: false })
  const id = identify(config)
  if (keptIn !== null)
    printNote(printable(`note: the old key is kept in ${keptIn}: delete that file once you do not need it`))
  if (result.linkedTo !== undefined)
    printNote(
      printable(
        `note: cfg/hp.cfg now links to ${result.linkedTo}. Its former target stays, since another node may use it.`
      )
    )
  if (await exists(contractPaths(dir).integrations))
    printNote(
      'note: the node keeps its integrations, with their tokens and webhooks. In a copy, remove those that the original serves: see `hp-p2p integration ls`.'
    )
  if (options.json) return printValue({ dir, oldPublicKey: result.oldPublicKey, ...id, dropped: result.dropped })
  printFields([
    ['public key', id.publicKey],
    ['peer id', id.peerId],
    ['old key', result.oldPublicKey ?? '-'],
    ['dropped', result.dropped.length === 0 ? '-' : result.dropped.map((name) => `hist/${name}`).join(', ')]
  ])
  const entry = adviseOnEntry(agreed !== null && config.network.restrict, id.publicKey)
  for (const line of [...adviseOnKey(agreed, result), ...entry]) printLine(line)
}

export function addDirectoryCommands(program: Command): void {
  const create = program
    .command('new <dir>')
    .description('Create the first node of a closed network, with a fresh key pair.')
    .option(
      '--binary <path>',
      'the contract: your own program or `init` project (copied to bin/), an installed program such as /usr/bin/python3, or bin/NAME for a program that you add later'
    )
    .option(
      '--binargs <args>',
      "the program's arguments, split on spaces; the files among them, such as contract.py, are copied to bin/"
    )
    .addOption(adapterOption())
    .addOption(
      new Option(
        '--hotpocket <folder>',
        'a HotPocket 0.6 contract with its state, in a folder as for hpdevkit'
      ).conflicts(['binary', 'binargs', 'adapter'])
    )
  addGrantOptions(addPortOptions(create))
    .addOption(nameOption())
    .option('--open', 'make a public network, which anybody may join to read its ledgers, state and program')
    .addOption(new Option('--closed', 'admit only the nodes that a validator lets in').conflicts('open').hideHelp())
    .option(
      '--history <extent>',
      'ledgers to keep: "full" (default), a number, or a time such as 30d, which erases older data and which invited nodes inherit',
      readHistory
    )
    .addOption(
      new Option(
        '--unsignedinputs <mode>',
        'whether users may send unsigned inputs, which a dishonest node can forge; fixed at the first start (default: as in contract.json, or off)'
      ).choices(['on', 'off'])
    )
    .addOption(execTimeoutOption())
    .option('--contractid <text>', 'name of the contract, the same on every node (default: name in contract.json)')
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      '\nExample:\n  hp-p2p new ./node1 --binary ./contract.sh\n  hp-p2p new ./node2 --binary /usr/bin/python3 --binargs contract.py --pubport 8081 --peerport 22861'
    )
    .action(runNew)
  program
    .command('rekey <dir>')
    .description('Give a stopped node or a copied directory a new key, and drop the journal of the old one.')
    .option('--force', "destroy the old key, even a validator's, as in a copy of its directory")
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  cp -r node1 node2 && hp-p2p rekey ./node2 --force')
    .action(runRekey)
  addForgetVotesCommand(program)
}
