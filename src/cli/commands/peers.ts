/**
 * `hp-p2p peers` with its subcommands, and `hp-p2p ping`. Nearly all of them call the admin API of a running node. A
 * guest is a node that is no validator, and that a validator (its host) has admitted to a closed network.
 */

import { setTimeout as delay } from 'node:timers/promises'
import type { Command } from 'commander'
import {
  adminPost,
  adminRequest,
  type GuestRow,
  MAX_BAN_S,
  MAX_PINGS,
  type PeerRow
} from '../../operator/admin-api/index.ts'
import { CliError } from '../errors.ts'
import { loadNames, resolveClaim, resolveName, saveName, withName } from '../operator/node-names.ts'
import { explainMissing, formatPeers, formatWaiting, formatWidePeers, shortKey } from '../operator/peer-table.ts'
import { type JsonOption, nodeAddress, requireContractDir, seconds, wholeNumber } from '../options.ts'
import { formatJson, formatMs, formatTime, formatYesNo, printLine, printNote, printValue } from '../terminal/output.ts'
import { readHex32, readPeer } from '../terminal/pasted.ts'
import { readPrefix } from '../terminal/prefix.ts'
import { formatTable } from '../terminal/table.ts'

/** Dialling an unresponsive address takes long. */
const CONNECT_TIMEOUT_MS = 60_000
const PING_TIMEOUT_MS = 60_000
const PING_INTERVAL_MS = 1000
const DEFAULT_WATCH_S = 2
const DEFAULT_PINGS = 4

interface PeersOptions extends JsonOption {
  watch?: number | true
  wide?: boolean
}

async function showPeers(dir: string, options: PeersOptions): Promise<void> {
  const names = await loadNames(dir)
  const peers = (await adminRequest(dir, '/v1/peers')).map((peer) => ({ ...peer, name: names[peer.publicKey ?? ''] }))
  // In watch mode, each poll prints one line.
  if (options.json) {
    if (options.watch === undefined) return printValue(peers)
    return printLine(formatJson({ timeMs: Date.now(), peers }))
  }
  if (options.watch !== undefined) {
    // A terminal is cleared for each table, while a pipe gets the tables in sequence.
    if (process.stdout.isTTY === true) process.stdout.write('\x1b[H\x1b[2J')
    printLine(`${formatTime(Date.now())}, ${peers.filter(({ connected }) => connected).length} connected`)
  }
  const waiting = options.wide ? [] : peers.filter(({ waitingSinceMs }) => waitingSinceMs !== undefined)
  const known = peers.filter((peer) => !waiting.includes(peer))
  printLine(known.length === 0 ? 'no peers are known' : (options.wide ? formatWidePeers : formatPeers)(known, names))
  if (waiting.length > 0) printLine(`\n${formatWaiting(waiting, dir)}`)
  const missing = options.wide ? explainMissing(peers, names) : []
  if (missing.length > 0) printNote(['', ...missing].join('\n'))
}

async function runPeers(dir: string, options: PeersOptions): Promise<void> {
  await requireContractDir(dir)
  const { watch } = options
  if (watch === undefined) return showPeers(dir, options)
  const ending = new AbortController()
  const end = (): void => ending.abort()
  process.once('SIGINT', end)
  process.once('SIGTERM', end)
  // The reader has closed the pipe, as in `hp-p2p peers --watch | head`.
  process.stdout.once('error', end)
  try {
    while (!ending.signal.aborted) {
      await showPeers(dir, options)
      const intervalMs = (watch === true ? DEFAULT_WATCH_S : watch) * 1000
      await delay(intervalMs, undefined, { signal: ending.signal }).catch(() => {})
    }
  } finally {
    process.off('SIGINT', end)
    process.off('SIGTERM', end)
  }
}

async function runConnect(dir: string, given: string, options: JsonOption): Promise<void> {
  const address = nodeAddress(given)
  await requireContractDir(dir)
  const answer = await adminPost(dir, '/v1/peers/connect', { address }, { timeoutMs: CONNECT_TIMEOUT_MS })
  if (options.json) return printValue(answer)
  printLine(`connected to ${answer.publicKey}`)
}

async function runBan(dir: string, peer: string, options: JsonOption & { reason?: string; seconds?: number }) {
  await requireContractDir(dir)
  const { reason, seconds: lasting } = options
  const answer = await adminPost(dir, '/v1/peers/ban', { peer: await resolveName(dir, peer), reason, seconds: lasting })
  if (options.json) return printValue(answer)
  printLine(`${answer.publicKey} is banned until ${formatTime(answer.untilMs)}`)
}

async function runUnban(dir: string, peer: string, options: JsonOption): Promise<void> {
  await requireContractDir(dir)
  const answer = await adminPost(dir, '/v1/peers/unban', { peer: await resolveName(dir, peer) })
  if (options.json) return printValue(answer)
  printLine(`${answer.publicKey} ${answer.wasBanned ? 'may connect again' : 'was not banned'}`)
}

async function runGuests(dir: string, options: JsonOption): Promise<void> {
  await requireContractDir(dir)
  const guests = await adminRequest(dir, '/v1/guests')
  if (options.json) return printValue(guests)
  if (guests.length === 0) return printLine('no admitted nodes are known')
  const names = await loadNames(dir)
  printLine(
    formatTable<GuestRow>(guests, [
      { title: 'guest', value: ({ publicKey }) => withName(publicKey, names), wraps: true },
      { title: 'host', value: ({ host }) => names[host] ?? shortKey(host) },
      { title: 'connected', value: ({ connected }) => formatYesNo(connected) },
      {
        title: 'until',
        value: ({ untilMs, isHeld }) => (isHeld ? 'held' : untilMs === null ? '-' : formatTime(untilMs))
      }
    ])
  )
}

async function changeGuest(verb: 'admit' | 'expel', dir: string, peer: string, options: JsonOption): Promise<void> {
  await requireContractDir(dir)
  const answer = await adminPost(dir, `/v1/peers/${verb}`, { peer: await resolveName(dir, peer) })
  if (options.json) return printValue(answer)
  printLine(`${answer.publicKey} is ${verb === 'admit' ? 'admitted by this validator' : 'shut out'}`)
}

/** Resolves a name, a key prefix or a peer id to a whole key. Only the last two need the running node. */
async function findKey(dir: string, peer: string): Promise<string> {
  const word = await resolveName(dir, peer)
  const whole = readHex32(word)
  if (whole !== null) return whole
  const known = (await adminRequest(dir, '/v1/peers')).filter(({ publicKey }) => publicKey !== null)
  const prefix = readPrefix(word)
  // A name stands for its key in an approval, so a stranger must not get one by a forged prefix.
  const isStranger = ({ connected, role, lastSeenMs }: PeerRow) => !connected && role === 'unknown' && !lastSeenMs
  const found = known.filter(
    (peer) => peer.peerId === word || (prefix && peer.publicKey?.startsWith(prefix) && !isStranger(peer))
  )
  if (found.length === 1) return found[0]?.publicKey as string
  throw new CliError(
    `${peer} names ${found.length === 0 ? 'no known peer' : 'several peers'}: give the full public key`
  )
}

async function runName(dir: string, peer: string, name: string | undefined): Promise<void> {
  await requireContractDir(dir)
  const key = await findKey(dir, peer)
  await saveName(dir, key, name)
  printLine(name === undefined ? `${key} has no name` : `${key} is named ${name}`)
}

async function runPing(dir: string, peer: string, options: JsonOption & { count: number }): Promise<void> {
  await requireContractDir(dir)
  const times: (number | null)[] = []
  let key = await resolveClaim(dir, peer)
  let error: string | null = null
  for (let sent = 0; sent < options.count; sent++) {
    if (sent > 0) await delay(PING_INTERVAL_MS)
    const answer = await adminPost(dir, '/v1/ping', { peer: key }, { timeoutMs: PING_TIMEOUT_MS })
    const time = answer.roundTripsMs[0] ?? null
    key = answer.publicKey
    error = answer.error ?? error
    times.push(time)
    if (!options.json) printLine(`${shortKey(key)} ${time === null ? (answer.error ?? 'no answer') : formatMs(time)}`)
  }
  const answered = times.filter((time) => time !== null)
  if (options.json) printValue({ publicKey: key, roundTripsMs: times, error })
  else if (answered.length > 0) {
    const mean = answered.reduce((sum, time) => sum + time, 0) / answered.length
    const least = Math.min(...answered)
    const most = Math.max(...answered)
    printLine(
      `${answered.length} of ${times.length} answered: ${formatMs(least)} least, ${formatMs(mean)} mean, ${formatMs(most)} most`
    )
  }
  if (answered.length < times.length) {
    throw new CliError(`${times.length - answered.length} of ${times.length} pings had no answer: ${error}`)
  }
}

const PEER = 'a name from `peers name`, public key, a key prefix of at least 6 digits, or peer id'

export function addPeersCommands(program: Command): void {
  const peers = program
    .command('peers')
    .enablePositionalOptions()
    .argument(
      '<dir>',
      'the node directory, if it is not the only one here; write ./connect for a directory named like a subcommand'
    )
    .description(
      'List a running node’s peers, why any is not connected, and who waits to be admitted; or connect to, name, ban or admit a peer.'
    )
    .option('--watch [seconds]', `refresh the list, every ${DEFAULT_WATCH_S} s by default`, seconds)
    .option('--wide', 'all columns, with full keys, peer ids and addresses')
    .option('--json', 'print JSON; with --watch, one line for each refresh')
    .addHelpText('after', '\nExample:\n  hp-p2p peers ./node1 --watch')
    .action(runPeers)
  peers
    .command('connect <dir> <address>')
    .description('Dial an address (a multiaddr or host:port) now, and keep the connection until the node stops.')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p peers connect ./node1 /ip4/10.0.0.2/tcp/22860/ws')
    .action(runConnect)
  peers
    .command('name')
    .argument('<dir>', 'the node directory')
    .argument('<peer>', PEER)
    .argument('[name]', "up to 16 letters, digits and . _ -; without it, the peer's name is removed")
    .description('Give a node a name, which only this directory’s commands and console use.')
    .addHelpText('after', '\nExample:\n  hp-p2p peers name ./node1 3f1a9c paris')
    .action(runName)
  peers
    .command('ban')
    .argument('<dir>', 'the node directory')
    .argument('<peer>', PEER, readPeer)
    .description('Disconnect a peer and keep it out, even after a restart of the node.')
    .option('--reason <text>', 'a note that the log and `peers` show')
    .option('--seconds <n>', 'how long the ban lasts (default: one day)', wholeNumber(1, MAX_BAN_S))
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p peers ban ./node1 3f1a9c --seconds 3600 --reason "floods us"')
    .action(runBan)
  peers
    .command('unban')
    .argument('<dir>', 'the node directory')
    .argument('<peer>', PEER, readPeer)
    .description('Let a banned peer connect again.')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p peers unban ./node1 3f1a9c')
    .action(runUnban)
  peers
    .command('guests <dir>')
    .description(
      'List the nodes that may enter a closed network besides its validators, each with the validator that admitted it.'
    )
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p peers guests ./node1')
    .action(runGuests)
  for (const [verb, description, peer] of [
    [
      'admit',
      'Let a node into a closed network. It does not vote.',
      'its whole public key, its peer id, or a name from `peers name`'
    ],
    ['expel', 'Remove a node that this validator has admitted from a closed network.', PEER]
  ] as const)
    peers
      .command(verb)
      .argument('<dir>', 'the directory of a running validator')
      .argument('<peer>', peer, readPeer)
      .description(description)
      .option('--json', 'print JSON')
      .addHelpText('after', `\nExample:\n  hp-p2p peers ${verb} ./node1 KEY`)
      .action((dir: string, named: string, options: JsonOption) => changeGuest(verb, dir, named, options))
  program
    .command('ping')
    .argument('<dir>', 'the node directory')
    .argument('<peer>', PEER, readPeer)
    .description('Measure the round-trip time from a running node to a connected peer.')
    .option('--count <n>', 'how many, one a second', wholeNumber(1, MAX_PINGS), DEFAULT_PINGS)
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExample:\n  hp-p2p ping ./node1 3f1a9c')
    .action(runPing)
}
