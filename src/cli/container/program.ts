/**
 * `hp-container`, the name under which the image links this program. It has what the files of cfg/container and
 * cfg/kubernetes need around `hp-p2p run`. docs/containers.md is its manual.
 */
import { hostname } from 'node:os'
import { resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { Command, Option } from 'commander'
import { messageOf } from '../../base/util/thrown.ts'
import { explainRolloutBlocker } from '../../operator/admin-api/health.ts'
import { adminPost, adminRequest } from '../../operator/admin-api/index.ts'
import { CliError, usageError } from '../errors.ts'
import { readHistory } from '../operator/history-option.ts'
import { recoveryOption } from '../operator/recovery-option.ts'
import { nodeAddress } from '../options.ts'
import { addGrantOptions } from '../project/grants.ts'
import { printable, printableLines, printNote } from '../terminal/output.ts'
import type { SourceOptions } from './sources.ts'

interface PrepareOptions extends SourceOptions {
  dir: string
  name: string
  validators?: string
  project: string
  invitationFile?: string
  keyFile: string
  shared: string
  secrets?: boolean
  leaveEmpty?: boolean
}

const RETRY_MS = 2000
const REMINDER_MS = 60_000

/** A validator's name is its host's, without the domain. */
const nameOf = (address: string): string => address.split(/[.:]/)[0] as string

function readValidators({ validators, name, invitationFile }: PrepareOptions): string[] {
  if (validators === undefined) {
    if (invitationFile === undefined) throw usageError('give --validators, or --invitation-file')
    return []
  }
  const addresses = validators.split(/[\s,]+/).filter((each) => each !== '')
  const odd = addresses.find((each) => !/^[a-z0-9][\w.-]*:\d+$/i.test(each))
  if (odd !== undefined) throw usageError(`--validators takes host:port, which "${odd}" is not`)
  const names = addresses.map(nameOf)
  if (new Set(names).size < names.length) throw usageError('the hosts in --validators must differ before the first dot')
  if (!names.includes(name))
    throw usageError(`this container's name, ${name}, is not in --validators: set its host name, or give --name`)
  return addresses
}

/** Returns a further line for the log if that fails, as under a Role that may not list pods. */
async function unblockRollout(name: string, pods: string[]): Promise<string> {
  const { replaceStuckPods } = await import('./stuck-pods.ts')
  try {
    for (const pod of await replaceStuckPods(name, pods))
      printNote(`deleted the pod ${pod}, which had an outdated manifest and ran no node`)
    return ''
  } catch (error) {
    return `\nthe other pods cannot be checked (${messageOf(error)}): if they keep an outdated manifest, delete them`
  }
}

async function runPrepare(options: PrepareOptions): Promise<void> {
  const { name, invitationFile } = options
  const validators = readValidators(options)
  const peers = validators.filter((each) => nameOf(each) !== name)
  const addresses = peers.map(nodeAddress)
  const keyFile = resolve(options.keyFile)
  // `ready` runs every few seconds, and needs none of these.
  const { foundFrom, joinInvited, joinSiblings } = await import('./sources.ts')
  const { prepareVolume } = await import('./prepare.ts')
  const records = options.secrets
    ? (await import('./kubernetes.ts')).secretRecords(name)
    : (await import('./records.ts')).fileRecords(keyFile, options.shared)
  let said = { why: '', atMs: 0 }
  await prepareVolume({
    dir: resolve(options.dir),
    name,
    founders: validators.map(nameOf),
    records,
    keyFile,
    leavesEmpty: options.leaveEmpty,
    siblings: invitationFile === undefined ? peers : null,
    found: (draft) => foundFrom(options.project, draft, options),
    join: (draft, key) =>
      invitationFile === undefined
        ? joinSiblings(addresses, draft, key, options)
        : joinInvited(invitationFile, draft, key, options),
    say: printNote,
    wait: async (cause, { isUnused }) => {
      const isNewPod = options.secrets && isUnused && peers.length > 0
      const why = cause + (isNewPod ? await unblockRollout(name, validators.map(nameOf)) : '')
      if (why !== said.why || performance.now() - said.atMs > REMINDER_MS) {
        said = { why, atMs: performance.now() }
        printNote(printableLines(why))
      }
      await delay(RETRY_MS)
    }
  })
}

async function runReady({ dir }: { dir: string }): Promise<void> {
  const why = explainRolloutBlocker(await adminRequest(dir, '/v1/status'))
  if (why !== null) throw new CliError(`the node is not ready: ${why}`)
}

async function runLeave({ dir }: { dir: string }): Promise<void> {
  await adminPost(dir, '/v1/leave', {})
}

async function runCopyProject(from: string, to: string, { keep = '' }: { keep?: string }): Promise<void> {
  const { copyWithoutSecrets } = await import('./copy-project.ts')
  const kept = keep.split(',').flatMap((path) => path.trim() || [])
  const leftOut = await copyWithoutSecrets(from, to, kept)
  for (const { path, what } of leftOut) printNote(printable(`left out of the image: ${path} (${what})`))
  if (leftOut.length > 0) printNote('If the project needs one of these, build with --build-arg KEEP=PATH,PATH')
}

const dirOption = () => new Option('--dir <dir>', 'the node directory').env('HP_P2P_DIR').makeOptionMandatory()

export function createContainerProgram(): Command {
  const program = new Command('hp-container').description('Prepare and probe a node in a container.').exitOverride()
  const prepare = program
    .command('prepare')
    .description('Give an empty volume its node, by founding or joining a network. Run it before each `hp-p2p run`.')
    .addOption(dirOption())
    .option(
      '--validators <list>',
      'host:port of each initial validator, separated by commas; the first one founds the network'
    )
    .option('--project <path>', 'the program with which the network is founded', '/project')
    .addOption(new Option('--invitation-file <path>', 'join by the invitation in this file').conflicts('validators'))
    .option('--name <name>', 'which of the validators this is', nameOf(hostname()))
    .option('--key-file <path>', "the node's secret key, outside its volume", '/key/seckey')
    .option('--shared <folder>', 'a folder that all validators mount, for their public keys', '/founding')
    .option('--secrets', 'keep the keys in Kubernetes Secrets, and only a copy in the key file')
    .option('--history <extent>', 'ledgers that a new node keeps, as for `hp-p2p new`', readHistory)
    .addOption(recoveryOption())
    .addOption(
      new Option('--leave-empty', 'do not found or join a network, so that you can restore').env(
        'HP_CONTAINER_LEAVE_EMPTY'
      )
    )
  addGrantOptions(prepare).action(runPrepare)
  program
    .command('ready')
    .description('Succeed if the node serves users and votes, or if the whole network has halted.')
    .addOption(dirOption())
    .action(runReady)
  program
    .command('leave')
    .description('End HTTP keep-alive, so that users move to other nodes. Run it some seconds before a stop.')
    .addOption(dirOption())
    .action(runLeave)
  program
    .command('copy-project <from> <to>')
    .description('Copy a project without its secret keys, node directories and backups, to build an image of it.')
    .option('--keep <paths>', 'paths in the project to copy unchecked, separated by commas')
    .action(runCopyProject)
  return program
}
