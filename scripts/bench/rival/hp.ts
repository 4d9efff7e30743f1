import { once } from 'node:events'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { createKeyPair, Signer } from '../../../dist/base/crypto/index.js'
import { loadConfig, parseConfigText, readConfigText, writeConfig } from '../../../dist/config/index.js'
import { adminPost, adminRequest } from '../../../dist/operator/admin-api/index.js'
import { HOST, userUrls } from '../../../src/cli/devnet/ports.ts'
import { type Cluster, INPUT_BYTES, nextInput, openSocket, type Site, type User } from './cluster.ts'
import { delayBetween, delayPorts } from './delay.ts'

type Networks = typeof import('../../../dist/cli/devnet/network.js')
type Processes = typeof import('../../../dist/cli/devnet/node-process.js')

interface DevnetOptions {
  packageDir: string
  contract: string
  sandbox: 'on' | 'off'
  runtime?: string
  settings?: Record<string, unknown>
}

/** The network that `devnet` of the built copy in `packageDir` makes, with the C echo contract. */
export async function createHpCluster(
  site: Site,
  packageDir: string,
  sandbox: 'on' | 'off',
  runtime = process.execPath
): Promise<Cluster> {
  const { urlOf, ...devnet } = await createDevnet(site, { packageDir, contract: 'echo', sandbox, runtime })
  const connect = (node: number): Promise<User> => connectUser(urlOf(node), site)
  return {
    ...devnet,
    window: 256,
    connect,
    connectCrowd: (count) => Promise.all(Array.from({ length: count }, (_, index) => connect(index)))
  }
}

interface Devnet extends Omit<Cluster, 'window' | 'connect' | 'connectCrowd'> {
  /** Counts the nodes round and round. */
  urlOf(node: number): string
  dirOf(node: number): string
}

/** A cluster without its users. */
export async function createDevnet(
  site: Site,
  { packageDir, contract, sandbox, runtime, settings }: DevnetOptions
): Promise<Devnet> {
  const load = (file: string) => import(pathToFileURL(join(packageDir, 'dist/cli/devnet', file)).href)
  const { openNetwork }: Networks = await load('network.js')
  const { NodeProcess }: Processes = await load('node-process.js')
  const { size } = site
  const network = await openNetwork({
    dir: join(site.dir, 'network'),
    nodes: size,
    contract,
    basePort: undefined
  })
  const dirs = network.nodeDirs
  const configs = await Promise.all(dirs.map(async (dir) => parseConfigText((await readConfigText(dir)).text)))
  const nodes: InstanceType<typeof NodeProcess>[] = []
  const detours = await detoursOf(site, configs, () =>
    dirs.map((_, node) => (nodes[node]?.isAlive ? nodes[node].pid : null))
  )
  const roles = site.observers ? { unl: await readUnl(dirs.slice(0, -site.observers)), restrict: false } : {}
  for (const [index, dir] of dirs.entries())
    await writeConfig(dir, { ...configs[index], ...detours[index], ...roles, ...settings, sandbox })
  const urls = userUrls(network)
  let keys: string[] | undefined
  const readKeys = async (): Promise<string[]> =>
    (keys ??= await Promise.all(dirs.map(async (dir) => (await adminRequest(dir, '/v1/status')).publicKey)))
  return {
    size,
    urlOf: (node) => urls[node % size] as string,
    dirOf: (node) => dirs[node] as string,
    pids: () => nodes.filter(({ isAlive }) => isAlive).map(({ pid }) => pid),
    start: (index) => {
      const node = new NodeProcess(dirs[index] as string, runtime)
      nodes[index] = node
      void node.exited.then((how) => {
        if (!node.isStopping) site.fail(new Error(`node ${index} ended with ${how}:\n${node.tail()}`))
      })
    },
    kill: async (index) => {
      nodes[index]?.kill()
      await nodes[index]?.exited
    },
    checkDelay: async () => {
      const keys = await readKeys()
      const checks = dirs.flatMap((dir, index) =>
        keys.flatMap((key, other) => (other > index ? checkPing(dir, key, delayBetween(site, index, other)) : []))
      )
      await Promise.all(checks)
    },
    certificate: async () => {
      const keys = await readKeys()
      const { seq, certificate } = await adminRequest(dirs[0] as string, '/v1/ledgers/latest')
      return { height: seq, signers: keys.flatMap((key, index) => (certificate?.signers.includes(key) ? index : [])) }
    },
    executed: async (index) => (await adminRequest(dirs[index] as string, '/v1/status')).lastExecution?.seq ?? 0,
    stop: async () => {
      await Promise.all(nodes.map((node) => node.stop()))
    }
  }
}

async function readUnl(dirs: string[]): Promise<string[]> {
  const configs = await Promise.all(dirs.map((dir) => loadConfig(dir, { checkFiles: false })))
  return configs.map(({ keys }) => keys.publicKey).sort()
}

/** Returns, for each node, the keys of hp.cfg that lead its peers through the site's delay. */
async function detoursOf(
  site: Site,
  configs: Record<string, unknown>[],
  pids: () => (number | null)[]
): Promise<object[]> {
  if (site.delayMs === undefined) return []
  const own = configs.map(({ tcpport }) => tcpport as number)
  const proxies = await delayPorts(site, own, pids)
  const detour = (address: string): string =>
    address.replace(/(?<=\/tcp\/)\d+/, (port) => String(proxies[own.indexOf(Number(port))]))
  return configs.map(({ peers }, index) => ({
    peers: (peers as string[]).map(detour),
    announce: [`/ip4/${HOST}/tcp/${proxies[index]}`]
  }))
}

async function checkPing(dir: string, peer: string, delayMs: number): Promise<void> {
  const [tookMs] = (await adminPost(dir, '/v1/ping', { peer, count: 1 })).roundTripsMs
  // A timer may fire up to a millisecond early.
  if (typeof tookMs !== 'number' || tookMs < 2 * (delayMs - 1))
    throw new Error(`a ping from ${dir} took ${tookMs} ms, with a delay of ${delayMs} ms each way`)
}

function heloFor(greeting: Buffer): string {
  const { challenge } = JSON.parse(greeting.toString()) as { challenge: string }
  const signer = new Signer(createKeyPair())
  const sig = Buffer.from(signer.sign(Buffer.from(challenge))).toString('hex')
  return JSON.stringify({
    type: 'helo',
    challenge,
    pubkey: signer.publicKey,
    sig,
    timestamp: Math.floor(Date.now() / 1000)
  })
}

/** A bare socket is used, as for CometBFT, because the users share the processors with the nodes. */
async function connectUser(url: string, site: Site): Promise<User> {
  const unanswered: string[] = []
  let isGreeted = false
  const socket = await openSocket(url, site, (data, from) => {
    if (!isGreeted) {
      isGreeted = true
      return from.send(heloFor(data))
    }
    const inputs = unanswered.splice(0, Math.ceil(data.length / INPUT_BYTES))
    if (data.toString() !== inputs.join('').toUpperCase()) throw new Error(`wrong answer: ${data.subarray(0, 200)}`)
    user.onAnswers(inputs.length)
  })
  const user: User = {
    send: () => {
      const input = nextInput()
      unanswered.push(input)
      socket.send(input)
    },
    onAnswers: () => {},
    close: () => socket.close()
  }
  if (!isGreeted) await once(socket, 'message')
  return user
}
