/**
 * Plays a topology in the lab as its operators would, with the tutorial's commands and no settings, and compares what
 * happens with the oracle of topology.ts. While it waits it polls the admin sockets, because starting a command for each
 * look would cost more than the nodes do.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { adminRequest, type DoctorReport, type NodeStatus, type PeerRow } from '../../src/operator/admin-api/index.ts'
import { MAIN } from '../../test/helpers/node-process.ts'
import { waitUntil } from '../../test/helpers/wait.ts'
import type { Internet } from './internet.ts'
import { canDial, commonRelays, isStranded, type Machine, pathBetween, type Topology, waysTo } from './topology.ts'

const POLL_MS = 1000
const COMMAND_TIMEOUT_MS = 180_000
const EXIT_NOT_REACHABLE = 3
/** `ip netns exec` gives each command its own mounts, so the machine's hosts file stays as it is. */
const WITH_HOSTS = 'mount --bind hosts /etc/hosts && exec "$@"'
const CONTRACT = `import { serve } from './hp-contract.mjs'

serve((request, { state }) => {
  state.set('guest', request.text)
  return 'Welcome, ' + request.text
})
`

interface Command {
  printed: string
  /** Undefined while it runs. */
  code?: number | null
  ended: Promise<unknown>
}

export interface StoryOptions {
  /** How long any one step may take. */
  patienceMs?: number
  /** Is called while the formed network runs, for further checks. */
  whenFormed?: (story: Story) => Promise<void>
  /** Stops and removes each node at the end, and compares what happens with the nodes' predictions. */
  checksPredictions?: boolean
  /** These machines run another build's dist/cli/bin.cjs. */
  otherBuild?: { main: string; names: string[] }
}

export class Story {
  private readonly internet: Internet
  private readonly dir: string
  readonly topology: Topology
  private readonly options: StoryOptions
  readonly #nodes = new Map<Machine, Command>()
  readonly #ids = new Map<Machine, Pick<NodeStatus, 'publicKey' | 'peerId'>>()

  constructor(internet: Internet, dir: string, topology: Topology, options: StoryOptions) {
    this.internet = internet
    this.dir = dir
    this.topology = topology
    this.options = options
  }

  get running(): Machine[] {
    return [...this.#nodes.keys()]
  }

  get isMixed(): boolean {
    return this.options.otherBuild !== undefined
  }

  isOfOtherBuild({ name }: Pick<Machine, 'name'>): boolean {
    return this.options.otherBuild?.names.includes(name) ?? false
  }

  keyOf(machine: Machine): string {
    return this.#ids.get(machine)?.publicKey ?? ''
  }

  dirOf({ name }: Machine): string {
    return join(this.dir, name)
  }

  #mainOf(name: string): string {
    return (this.isOfOtherBuild({ name }) && this.options.otherBuild?.main) || MAIN
  }

  async play(): Promise<void> {
    const { machines, isClosed, event } = this.topology
    const [founder, ...newcomers] = machines as [Machine, ...Machine[]]
    await this.#build()
    await this.succeed(founder, 'init', 'project')
    await writeFile(join(this.dir, 'project/bin/contract.mjs'), CONTRACT)
    await this.succeed(founder, 'new', founder.name, '--binary', 'project', ...(isClosed ? [] : ['--open']))
    await this.start(founder, 'run', founder.name)
    for (const machine of newcomers) await this.#join(machine)
    await this.#checkAnswers()
    await this.options.whenFormed?.(this)
    // The test of the predictions restarts every node anyway.
    if (event === undefined || (event.kind === 'restart' && this.options.checksPredictions)) return
    const machine = this.#machine(event.name)
    await (event.kind === 'move' ? this.move(machine) : this.#restart(machine))
    await this.#checkAnswers()
    await this.checkPaths()
  }

  /** Runs `hp-p2p` on a machine to its end. */
  async type(name: string, ...args: string[]): Promise<Command> {
    const command = this.#spawn(name, [process.execPath, this.#mainOf(name), ...args], COMMAND_TIMEOUT_MS)
    await command.ended
    return command
  }

  async describe(): Promise<string> {
    const parts = [...this.#nodes].map(async ([machine, { printed }]) => {
      const { name } = machine
      const { sync, role, seq, publicKey, resilience, notVoting, addresses = [] } = (await this.status(machine)) ?? {}
      const peers = await this.type(name, 'peers', name)
      const head = `--- ${name} (${publicKey?.slice(0, 12)}): ${sync}, ${role}, ledger ${seq}`
      return [head, JSON.stringify({ resilience, notVoting }), ...addresses, peers.printed, printed.slice(-1500)].join(
        '\n'
      )
    })
    return (await Promise.all(parts)).join('\n')
  }

  async #build(): Promise<void> {
    const { internet, topology } = this
    for (const { name, ip4, ip6, firewall, sentry, link } of topology.machines) {
      await (ip4 === null || ip4 === 'public' ? internet.addHost(name) : internet.addHome(name, ip4))
      if (ip4 === null) await internet.removeIpv4(name)
      if (ip6) await internet.addIpv6(name)
      if (sentry !== undefined) await internet.addPrivateNetwork(sentry, name)
      if (firewall !== undefined) await internet.setFirewall(name, firewall)
      if (link !== undefined) await internet.setLinkQuality(name, link, topology.seed)
    }
    await internet.setDelay(topology.delayMs)
    await this.#publishNames()
  }

  async #publishNames(): Promise<void> {
    const records = this.topology.machines.flatMap(({ name, ip4, isNamed }) => {
      const { publicAddress, ip6 } = this.internet.host(name)
      return isNamed ? [ip4 && publicAddress, ip6].filter(Boolean).map((ip) => `${ip} ${name}.example\n`) : []
    })
    await writeFile(join(this.dir, 'hosts'), ['127.0.0.1 localhost\n', ...records].join(''))
  }

  async #join(machine: Machine): Promise<void> {
    const inviter = this.#machine(machine.inviter)
    const present = this.running
    if (!canDial(machine, inviter)) await this.#waitForRelay(inviter, commonRelays(machine, inviter, present))
    const needsLine = !machine.isObserver || this.topology.isClosed
    const given = await (needsLine ? this.#invite(inviter, machine) : this.#readAddress(inviter, machine))
    if (isStranded(machine, present)) {
      const { code, printed } = await this.type(machine.name, 'join', machine.name, given)
      if (code === EXIT_NOT_REACHABLE) return
      throw new Error(`${machine.name} has no path, but its join ends with ${code}: ${printed}`)
    }
    await this.start(machine, 'join', machine.name, given)
    await this.checkPaths()
    if (machine.isObserver) return
    for (const each of present) if (each !== inviter) await this.succeed(each, 'unl', 'add', each.name, given)
    for (const each of this.running) {
      const counts = async () => (await this.status(each))?.quorum.validators === present.length + 1
      await this.waitFor(`${each.name} to count ${machine.name} as a validator`, counts)
    }
  }

  /** No operator invites within seconds of the node's own start. */
  async #waitForRelay(machine: Machine, relays: Machine[]): Promise<void> {
    if (relays.length === 0) return
    await this.waitFor(`${machine.name} to use the relay ${relays.map(({ name }) => name).join(' or ')}`, async () => {
      const status = await this.status(machine)
      const addresses = String(status?.reach?.relayed ?? status?.addresses)
      return relays.some((relay) => addresses.includes(`${this.#ids.get(relay)?.peerId}/p2p-circuit`))
    })
  }

  async #invite(inviter: Machine, invited: Machine): Promise<string> {
    const byName = inviter.isNamed && waysTo(invited, inviter).some((way) => way !== 'lan')
    const address = byName ? ['--address', `${inviter.name}.example:22860`] : []
    const role = invited.isObserver ? ['--observer'] : []
    const printed = await this.succeed(inviter, 'invite', inviter.name, ...address, ...role)
    return /hpinvite1_\S+/.exec(printed)?.[0] ?? ''
  }

  /** Of the addresses that a node prints, the first that begins at a machine which `reader` can dial. */
  async #readAddress(node: Machine, reader: Machine): Promise<string> {
    const hosts = this.running.flatMap((each) => {
      const { publicAddress: ip4, ip6, lan } = this.internet.host(each.name)
      return waysTo(reader, each).map((way) => ({ ip4, ip6, lan })[way])
    })
    const find = (text: string) => text.match(/\/ip[46]\/\S+/g)?.find((each) => hosts.includes(each.split('/')[2]))
    const what = `${node.name} to print an address for ${reader.name}`
    await this.waitFor(what, async () => find((await this.status(node))?.addresses.join(' ') ?? ''))
    return find(await this.succeed(node, 'id', node.name)) ?? ''
  }

  /** Returns what `stop` has printed. */
  async stop(machine: Machine): Promise<string> {
    const node = this.#nodes.get(machine)
    this.#nodes.delete(machine)
    const printed = await this.succeed(machine, 'stop', machine.name)
    await node?.ended
    return printed
  }

  async #restart(machine: Machine): Promise<void> {
    await this.stop(machine)
    await this.checkPaths()
    await this.start(machine, 'run', machine.name)
    await this.checkPaths()
  }

  async move({ name, ip4, ip6 }: Machine): Promise<void> {
    if (ip4 !== null) await this.internet.changePublicAddress(name)
    if (ip6) await this.internet.changeIpv6(name)
    await this.#publishNames()
  }

  /** Each pair with a path is connected. Each validator without one is explained, by `peers` and by `doctor`. */
  async checkPaths(): Promise<void> {
    const running = this.running
    for (const one of running) {
      const unreached: string[] = []
      for (const [other, { publicKey }] of this.#ids) {
        const path = running.includes(other) ? pathBetween(one, other, running) : 'none'
        if (other === one || path === 'maybe' || (path === 'none' && other.isObserver)) continue
        const what = path === 'none' ? 'say why it misses' : `use its ${path} path to`
        await this.waitFor(`${one.name} to ${what} ${other.name}`, async () => {
          const rows = await adminRequest(join(this.dir, one.name), '/v1/peers').catch(() => [])
          const row = rows.find((each) => each.publicKey === publicKey)
          if (path === 'none') return row?.connected === false && (row.diagnosis?.tried.length ?? 0) > 0
          return row?.connected === true && row.relayed === (path === 'relayed')
        })
        if (path === 'none' && running.includes(other)) unreached.push(publicKey)
      }
      if (unreached.length > 0) await this.#checkExplained(one, unreached)
    }
  }

  async #checkExplained(machine: Machine, keys: string[]): Promise<void> {
    const { name } = machine
    const peers = readJson<PeerRow[]>(await this.succeed(machine, 'peers', name, '--json'))
    const { checks } = readJson<DoctorReport>((await this.type(name, 'doctor', name, '--json')).printed)
    const found = checks.find((check) => check.name === 'validators')?.found ?? ''
    for (const key of keys) {
      const diagnosis = peers.find(({ publicKey }) => publicKey === key)?.diagnosis
      if (!diagnosis?.tried.length || !diagnosis.remedy.includes('both can dial'))
        throw new Error(`peers on ${name} does not say that no path leads to ${key}: ${JSON.stringify(diagnosis)}`)
      if (!new RegExp(`missing.*${key.slice(0, 8)}`).test(found))
        throw new Error(`doctor on ${name} does not miss ${key}: ${found}`)
    }
  }

  async #checkAnswers(): Promise<void> {
    await Promise.all(this.running.map(({ name }) => this.waitFor(`an answer at ${name}`, () => this.isAnswered(name))))
  }

  /** Sends a request that needs a ledger. */
  async isAnswered(name: string, timeoutS = 30): Promise<boolean> {
    const request = ['http://127.0.0.1:8080/v1/request', '--data-binary', name]
    const curl = this.#spawn(name, ['curl', '-sf', '--noproxy', '*', '-m', String(timeoutS), ...request])
    await curl.ended
    return curl.code === 0 && curl.printed.trim() === `Welcome, ${name}`
  }

  async start(machine: Machine, ...args: string[]): Promise<void> {
    this.#nodes.set(machine, this.#spawn(machine.name, [process.execPath, this.#mainOf(machine.name), ...args]))
    this.#ids.set(machine, await this.waitFor(`${machine.name} to ${args[0]}`, () => this.status(machine)))
  }

  async succeed({ name }: Machine, ...args: string[]): Promise<string> {
    const { code, printed } = await this.type(name, ...args)
    if (code !== 0) throw new Error(`hp-p2p ${args[0]} fails on ${name}: ${printed}`)
    return printed
  }

  /** The process ends with its namespace at the latest. */
  #spawn(name: string, line: string[], timeout = 0): Command {
    const args = ['netns', 'exec', this.internet.host(name).namespace, 'sh', '-c', WITH_HOSTS, 'sh', ...line]
    const env = { PATH: process.env.PATH, HOME: process.env.HOME, TMPDIR: this.dir, HP_P2P_STRICT: '1' }
    const child = spawn('ip', args, { cwd: this.dir, env, timeout, stdio: ['ignore', 'pipe', 'pipe'] })
    const command: Command = {
      printed: '',
      ended: once(child, 'close').then(([code]) => Object.assign(command, { code }))
    }
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding('utf8').on('data', (text: string) => {
        command.printed += text
      })
    return command
  }

  waitFor<T>(what: string, condition: () => Promise<T>): Promise<NonNullable<T>> {
    const whileAllRun = (): Promise<T> => {
      for (const [{ name }, { code, printed }] of this.#nodes)
        if (code !== undefined) throw new Error(`${name} has ended with ${code}: ${printed.slice(-1500)}`)
      return condition()
    }
    return waitUntil(what, whileAllRun, { everyMs: POLL_MS, timeoutMs: this.options.patienceMs ?? 120_000 })
  }

  status({ name }: Machine): Promise<NodeStatus | null> {
    return adminRequest(join(this.dir, name), '/v1/status').catch(() => null)
  }

  #machine(name: string | undefined): Machine {
    const machine = this.topology.machines.find((each) => each.name === name)
    if (machine === undefined) throw new Error(`the topology has no machine ${name}`)
    return machine
  }
}

/** Reads a command's indented JSON, which notes on the standard error may surround. */
export function readJson<T>(printed: string): T {
  const [json] = /^[[{]$.*^[\]}]$/ms.exec(printed) ?? []
  if (json === undefined) throw new Error(`a command has printed no JSON: ${printed}`)
  return JSON.parse(json)
}
