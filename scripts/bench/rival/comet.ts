import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { findFreePorts, HOST, userUrls } from '../../../src/cli/devnet/ports.ts'
import type { Cluster, Site } from './cluster.ts'
import {
  type Caller,
  connectCaller,
  connectCrowd,
  connectHttpCrowd,
  query,
  readerOfCaller,
  userOfCaller
} from './comet-rpc.ts'
import { delayPorts } from './delay.ts'

/**
 * By section and key of config.toml. These follow what CometBFT's "Running in production" advises for a fast private
 * network, and go further where that was faster here.
 */
const SETTINGS = {
  log_level: 'error',
  'consensus.timeout_commit': '0s',
  'consensus.skip_timeout_commit': true,
  'consensus.create_empty_blocks': false,
  // On loopback, these two sleeps make most of the latency.
  'consensus.peer_gossip_sleep_duration': '2ms',
  'p2p.flush_throttle_timeout': '1ms',
  'p2p.send_rate': 20_000_000,
  'p2p.recv_rate': 20_000_000,
  'p2p.max_packet_msg_payload_size': 10_240,
  'p2p.pex': false,
  'mempool.size': 200_000,
  'mempool.cache_size': 400_000,
  'mempool.recheck': false,
  'tx_index.indexer': 'null',
  'storage.discard_abci_responses': true,
  'rpc.max_open_connections': 5000,
  'rpc.max_subscription_clients': 10_000,
  'rpc.max_subscriptions_per_client': 1000,
  'rpc.experimental_subscription_buffer_size': 20_000,
  'rpc.experimental_websocket_write_buffer_size': 20_000,
  // On a busy machine, the block that opens a bank's accounts takes longer than the default of 10 s.
  'rpc.timeout_broadcast_tx_commit': '120s',
  'rpc.pprof_laddr': ''
}

/**
 * A dead validator's turn to propose costs CometBFT these timeouts, which are 3 s and 1 s by default. Here they are
 * about as short as a network with this delay allows.
 */
const timeoutsFor = (delayMs: number) => ({
  'consensus.timeout_propose': `${100 + 4 * delayMs}ms`,
  'consensus.timeout_prevote': `${2 * delayMs}ms`,
  'consensus.timeout_precommit': `${2 * delayMs}ms`
})

/** A turn may end while an empty block is under way. The default of 3 s would expire in the freeze, and cost a round. */
const WHILE_FROZEN = { 'consensus.timeout_propose': '120s' }

/** A node with a CPU quota is late like a distant one. */
const WHILE_THROTTLED = timeoutsFor(100)

/** The `block_id_flag` of a validator that signed the block. */
const SIGNED = 2

/** The applications that are built into the node. The first keeps its store in memory, and the second on disk. */
type CometApp = 'kvstore' | 'persistent_kvstore'

export interface Application {
  /** The name of a built-in application, or the address of one that runs apart. */
  address: string
  child?: ChildProcess
}

interface CometNetwork extends Omit<Cluster, 'connect' | 'connectCrowd'> {
  addressOf(node: number): string
  /** Rejects while the network is not ready. */
  connectCaller(node: number): Promise<Caller>
}

interface Status {
  /** A node stores a block just before it executes it. */
  sync_info: { catching_up: boolean; latest_block_height: string }
}

interface Commit {
  signed_header: { commit: { height: string; signatures: { block_id_flag: number; validator_address: string }[] } }
}

/** @throws Error for a key that the file lacks, since CometBFT would then run slower than it can */
function configure(path: string, settings: Record<string, unknown>): void {
  const missing = new Set(Object.keys(settings))
  let prefix = ''
  const text = readFileSync(path, 'utf8').replace(
    /^\[(.+)\]$|^(\w+) = .*$/gm,
    (line, section?: string, key?: string) => {
      if (section !== undefined) prefix = `${section}.`
      return missing.delete(prefix + key) ? `${key} = ${JSON.stringify(settings[prefix + key])}` : line
    }
  )
  if (missing.size > 0) throw new Error(`this version of CometBFT has no setting ${[...missing].join(', ')}`)
  writeFileSync(path, text)
}

export async function createCometCluster(site: Site, binary: string, app: CometApp): Promise<Cluster> {
  const { addressOf, ...network } = await createCometNetwork(site, binary, async () => ({ address: app }))
  return {
    ...network,
    connect: async (index) => userOfCaller(await network.connectCaller(index), site),
    // CometBFT is faster with all users at one node.
    connectCrowd: (count) => connectCrowd(addressOf(0), site, count),
    connectHttpCrowd: (count) => connectHttpCrowd(addressOf, site, count),
    connectReader: async () => readerOfCaller(await network.connectCaller(0), site)
  }
}

/**
 * The network that `cometbft testnet` makes, without its users.
 *
 * @param appOf gives the application for the node in `home`
 */
export async function createCometNetwork(
  site: Site,
  binary: string,
  appOf: (home: string) => Promise<Application>
): Promise<CometNetwork> {
  const { dir, size, delayMs, distancesMs = [] } = site
  const command = (...args: string[]): string => execFileSync(binary, args, { encoding: 'utf8', stdio: 'pipe' }).trim()
  command('testnet', '--home', dir, '--v', String(size), '--o', dir, '--populate-persistent-peers=false')
  const nodes = userUrls(await findFreePorts(size)).map((url, index) => {
    const home = join(dir, `node${index}`)
    const { host, port } = new URL(url)
    const { address } = JSON.parse(readFileSync(join(home, 'config/priv_validator_key.json'), 'utf8')) as {
      address: string
    }
    return { home, address, rpc: host, p2p: Number(port) + 1, id: command('show-node-id', '--home', home) }
  })
  const children: ChildProcess[] = []
  const dialled = await delayPorts(
    site,
    nodes.map(({ p2p }) => p2p),
    () => nodes.map((_, index) => children[index]?.pid ?? null)
  )
  for (const [index, node] of nodes.entries()) {
    const peers = nodes.map(({ id }, other) => `${id}@${HOST}:${dialled[other]}`).toSpliced(index, 1)
    configure(join(node.home, 'config/config.toml'), {
      ...SETTINGS,
      ...(site.isFrozen && WHILE_FROZEN),
      ...(site.isThrottled && WHILE_THROTTLED),
      ...(delayMs === undefined ? {} : timeoutsFor(delayMs + Math.max(0, ...distancesMs))),
      'rpc.laddr': `tcp://${node.rpc}`,
      'p2p.laddr': `tcp://${HOST}:${node.p2p}`,
      'p2p.persistent_peers': peers.join()
    })
  }
  const apps = await Promise.all(nodes.map(({ home }) => appOf(home)))
  const nodeAt = (index: number) => nodes[index] as (typeof nodes)[number]
  const kill = async (child?: ChildProcess): Promise<void> => {
    if (child?.kill('SIGKILL')) await once(child, 'exit')
  }
  const stop = async (): Promise<void> => {
    process.off('exit', stop)
    await Promise.all(children.map(kill))
  }
  process.on('exit', stop)

  /**
   * A node drops the transactions that peers send while it catches up, and no peer sends them again. Without empty
   * blocks, validators that have no transaction do not start a round, and the one node that has it would wait forever.
   * So nobody is let in until every node has caught up.
   */
  let isReady = false
  const requireReady = async (): Promise<void> => {
    for (const { rpc } of isReady ? [] : nodes) {
      if ((await query<Status>(rpc, 'status')).sync_info.catching_up) throw new Error('a node is catching up')
    }
    isReady = true
  }
  return {
    size,
    window: 32,
    dropsSilentUsers: true,
    pids: () =>
      [...children, ...apps.flatMap(({ child }) => child ?? [])]
        .filter(({ killed, exitCode, signalCode }) => !killed && exitCode === null && signalCode === null)
        .map(({ pid }) => pid as number),
    connectCaller: async (index) => {
      await requireReady()
      return await connectCaller(nodeAt(index % size).rpc, site)
    },
    start: (index) => {
      children[index] = startNode(binary, (apps[index] as Application).address, nodeAt(index).home, site)
    },
    kill: (index) => kill(children[index]),
    addressOf: (index) => nodeAt(index).rpc,
    certificate: async () => {
      const { height, signatures } = (await query<Commit>(nodeAt(0).rpc, 'commit')).signed_header.commit
      const signers = signatures
        .filter((signature) => signature.block_id_flag === SIGNED)
        .map((signature) => nodes.findIndex(({ address }) => address === signature.validator_address))
      return { height: Number(height), signers }
    },
    executed: async (index) => Number((await query<Status>(nodeAt(index).rpc, 'status')).sync_info.latest_block_height),
    stop
  }
}

function startNode(binary: string, app: string, home: string, { fail }: Site): ChildProcess {
  const logPath = join(home, 'node.log')
  const log = openSync(logPath, 'a')
  // Linux shares the cores by session, and each node of hp-p2p has its own too.
  const child = spawn(binary, ['start', '--home', home, '--proxy_app', app], {
    detached: true,
    stdio: ['ignore', log, log]
  })
  closeSync(log)
  return child.on('error', fail).on('exit', () => {
    if (!child.killed) fail(new Error(`the node in ${home} ended:\n${readFileSync(logPath, 'utf8').slice(-1000)}`))
  })
}
