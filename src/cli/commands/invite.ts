/**
 * `hp-p2p invite` prints an invitation: one secret line with which a new node can `join`. The line holds the network's
 * id, the inviter's addresses, and the seed of a one-time key. Validators approve that key in advance, and their
 * approval then applies to the node that proves it holds the key.
 */

import { randomBytes } from 'node:crypto'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { parseNetworkId } from '../../base/model/network-id.ts'
import { DAY_MS, durationMs } from '../../base/util/duration.ts'
import { formatCount } from '../../base/util/format.ts'
import { loadConfig, readRecoveries } from '../../config/index.ts'
import { needsRelay, parseAddress } from '../../network/addresses/addresses.ts'
import { realmOf } from '../../network/addresses/realms.ts'
import { adminPost, adminRequest, type NodeStatus } from '../../operator/admin-api/index.ts'
import { CliError, usageError } from '../errors.ts'
import { chooseOwnAddresses } from '../operator/invitation-addresses.ts'
import { ADDRESSES_MAX, formatInvitation, SEED_BYTES } from '../operator/invitation-line.ts'
import { approveOn } from '../operator/invitations.ts'
import { collect, type JsonOption, nodeAddress, requireContractDir } from '../options.ts'
import { formatTime, printLine, printNote, printValue } from '../terminal/output.ts'

interface InviteOptions extends JsonOption {
  address?: string[]
  /** In ms. */
  expires: number
  observer?: boolean
  revoke?: boolean
}

function readDuration(text: string): number {
  const ms = durationMs(text.toLowerCase())
  if (ms === null || ms > 30 * DAY_MS)
    throw new InvalidArgumentError('It must be a time such as 30m, 12h or 7d, up to 30d.')
  return ms
}

/** Who can dial an address, from most machines to fewest. A name is taken to be public. */
const SCOPES = ['everywhere', 'this network', 'this machine'] as const

function scopeOf(address: string): (typeof SCOPES)[number] {
  const realm = realmOf(address)
  if (realm === 'loopback') return 'this machine'
  return realm === 'private' ? 'this network' : 'everywhere'
}

function chooseAddresses(status: NodeStatus, given: string[] | undefined): string[] {
  const { peerId } = status
  if (given !== undefined && given.length > ADDRESSES_MAX) throw usageError(`at most ${ADDRESSES_MAX} addresses fit`)
  const chosen = given?.map(nodeAddress) ?? chooseOwnAddresses(status)
  if (chosen.length === 0)
    throw new CliError('peers cannot dial this node: invite on another validator, or give --address')
  return chosen.map((address) => {
    const parsed = parseAddress(address)
    if ((parsed.peerId ?? peerId) !== peerId) throw usageError(`${address} is the address of another node`)
    return parsed.transport
  })
}

async function revoke(dirs: string[], { json }: InviteOptions): Promise<void> {
  const nodes = []
  for (const dir of dirs) nodes.push({ dir, ...(await adminPost(dir, '/v1/invitations/revoke', {})) })
  if (json) printValue({ nodes })
  else for (const { dir, revoked } of nodes) printLine(`${dir}: ${formatCount(revoked, 'invitation')} revoked`)
}

async function runInvite(dirs: string[], options: InviteOptions): Promise<void> {
  for (const dir of dirs) await requireContractDir(dir)
  if (options.revoke) return await revoke(dirs, options)
  const isForObserver = options.observer === true
  if (isForObserver && dirs.length > 1) throw usageError('an observer needs only one validator: name one directory')
  const status = await adminRequest(dirs[0] as string, '/v1/status')
  const { networkId, fullNetworkId, publicKey: inviter, quorum } = status
  if (networkId === null) throw new CliError('the node is still starting: try again')
  const addresses = chooseAddresses(status, options.address)
  const expiresMs = Date.now() + options.expires
  const validators = parseNetworkId(fullNetworkId)?.named ?? undefined
  const { history, network } = await loadConfig(dirs[0] as string, { checkFiles: false, needsKey: false })
  const seed = randomBytes(SEED_BYTES)
  const invitation = { networkId, inviter, addresses, seed, expiresMs, validators, isForObserver }
  await approveOn(dirs, invitation, isForObserver ? 'observer' : status.isClosed ? 'validator' : undefined)
  const line = formatInvitation(invitation)
  const approvalsMissing = isForObserver ? 0 : Math.max(0, quorum.needed - dirs.length)
  if (options.json)
    return printValue({ invitation: line, networkId, fullNetworkId, addresses, expiresMs, approvalsMissing })
  printLine(line)
  const role = isForObserver ? 'observer' : 'validator'
  printNote(`\nThis line admits one ${role}, until ${formatTime(expiresMs)}. Keep it secret.`)
  if (status.isClosed)
    printNote("Whoever holds it can read all of the closed network's ledgers, with its users' requests.")
  printNote(`It leads to ${addresses.join(', ')}; use --address for another address.`)
  if (
    !network.host.includes(':') &&
    addresses.some((address) => !needsRelay(address) && /^\/(ip6|dns6)\//.test(address))
  )
    printNote(
      'This node listens only on IPv4. Unless a proxy passes IPv6 on, set "ip" in its hp.cfg to "::", and restart it.'
    )
  const scope = SCOPES.find((each) => addresses.some((address) => scopeOf(address) === each))
  if (scope !== 'everywhere' && options.address === undefined)
    printNote(
      `That works only within ${scope}. For a node elsewhere, invite again with --address <public host>:<port>.`
    )
  const outer = addresses.filter((address) => scopeOf(address) === 'everywhere')
  if (scope === 'everywhere' && options.address === undefined && outer.every((address) => address.startsWith('/ip6/')))
    printNote(
      'From elsewhere, that works only over IPv6. For a node without it, invite again with --address <public host>:<port>.'
    )
  if (validators === undefined) printNote(`The network's id is ${fullNetworkId}`)
  if (!isForObserver)
    printNote(
      "The network's id changes when the new validator is admitted: then give your users the one that `hp-p2p status` shows."
    )
  // The invitation names no recovery, because the new operator must accept each one knowingly.
  const flags = (await readRecoveries(dirs[0] as string)).map((hash) => ` --recovery ${hash}`).join('')
  printNote(`On the new machine: hp-p2p join <new dir> <line>${flags}`)
  if (durationMs(history) !== null) printNote(`The new node inherits your history of ${history}.`)
  if (approvalsMissing > 0)
    printNote(
      `On ${formatCount(approvalsMissing, 'more validator')}, before or after the join: hp-p2p unl add <dir> <line> --wait`
    )
}

export function addInviteCommand(program: Command): void {
  program
    .command('invite')
    .argument(
      '<dir...>',
      'directories of running validators, each of which approves the new node; the new node dials the first'
    )
    .description(
      'Print an invitation for one new node, which joins with it and becomes a validator once a quorum approves.'
    )
    .option('--address <address>', 'where the new node reaches this one, such as host:port; repeatable', collect)
    .addOption(
      new Option('--expires <time>', 'how long the invitation is valid').argParser(readDuration).default(DAY_MS, '24h')
    )
    .option('--observer', 'invite an observer, which needs no quorum; only a closed network requires that')
    .option('--revoke', 'withdraw the approval of all open invitations')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p invite ./node1 --address node1.example:22860')
    .action(runInvite)
}
