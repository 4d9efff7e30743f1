import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { waitUntil } from '../../test/helpers/wait.ts'
import { Random } from '../../test/sim/random.ts'
import { ownPrefix, removeNamespace, sweepDeadRuns } from './namespaces.ts'
import { type HomeOptions, type NatKind, natRules, PORT_MAPPING_RULES, portMappingConfig } from './nat.ts'
import { ip, nft, run, setKernel } from './system.ts'

const DELAY_LINE = fileURLToPath(new URL('./delay-line.ts', import.meta.url))
const DELAY_DEVICE = 'delay'
/** The routing table whose only way leads through the delay line. */
const DELAY_TABLE = 100
/** Longest names of interfaces have 15 characters. */
const NAME = /^[a-z][a-z0-9]{0,11}$/
/** The same in every home, as it is in the world. */
const LAN = '192.168.1'
const MAX_SAID = 4000
const DELAY_MAX_MS = 10_000

/** A machine of the lab: a network namespace in which processes can be started. */
export interface Host {
  readonly name: string
  readonly namespace: string
  /** null: has an address of the internet of its own. */
  readonly nat: NatKind | null
  /** Its own address. */
  address: string
  /** The address by which the internet sees it. */
  publicAddress: string
  /** Its public IPv6 address, after `addIpv6`. */
  ip6?: string
  /** Its address in the network of `addPrivateNetwork`. */
  lan?: string
}

/** What a firewall does with a connection from outside. */
export type Firewall = 'drop' | 'reject'

/** Both hold in each direction. */
export interface LinkQuality {
  kbits: number
  lossPercent: number
}

/** A link's losses repeat after this many packets. */
const LOSS_PERIOD = 1000

interface Site extends Host {
  /** The namespace that holds the public address: the host's own or its router's. */
  edge: string
  /** The first three numbers of all public addresses that the site can have. */
  net: string
}

let labs = 0

/**
 * An internet in network namespaces: one router in the middle, and around it hosts with public addresses and homes, each
 * one host behind a router with NAT. Nothing of it touches the machine's own network. Needs root; see `findObstacle`.
 *
 *     host eth0 ---- to-host [internet] to-home ---- wan [home's router] lan ---- eth0 home
 */
export class Internet {
  readonly #prefix = `${ownPrefix}${labs++}-`
  readonly #sites = new Map<string, Site>()
  /** The namespaces in the order of their creation. */
  readonly #namespaces: string[] = []
  readonly #dirs: string[] = []
  #delayLine: ChildProcess | null = null
  #delayLineReady: Promise<unknown> = Promise.resolve()
  /** Packets go through the delay line. */
  #isDetoured = false

  private constructor() {}

  /** Removes the leftovers of dead runs, and creates the central router. */
  static async create(): Promise<Internet> {
    await sweepDeadRuns()
    const internet = new Internet()
    try {
      await internet.#createCore()
      return internet
    } catch (error) {
      await internet.destroy()
      throw error
    }
  }

  host(name: string): Host {
    return this.#site(name)
  }

  /** A machine with a public address. */
  async addHost(name: string): Promise<Host> {
    const namespace = await this.#createNamespace(this.#checkName(name))
    const net = await this.#connect(name, namespace, 'eth0')
    const address = `${net}.2`
    return this.#addSite({ name, namespace, nat: null, address, publicAddress: address, edge: namespace, net })
  }

  /**
   * A machine with a private address behind a router with NAT of its own.
   */
  async addHome(name: string, nat: NatKind, { forward = [], portMapping = false }: HomeOptions = {}): Promise<Host> {
    const namespace = await this.#createNamespace(this.#checkName(name))
    const edge = await this.#createNamespace(`${name}.nat`)
    const net = await this.#connect(name, edge, 'wan')
    await ip([`link add lan netns ${edge} type veth peer name eth0 netns ${namespace}`])
    await ip([`addr add ${LAN}.1/24 dev lan`, 'link set lan up'], edge)
    const address = `${LAN}.2`
    await ip(
      [`addr add ${address}/24 dev eth0`, 'link set eth0 up', `route add default via ${LAN}.1 dev eth0`],
      namespace
    )
    await setKernel(edge, { 'ipv4/ip_forward': 1 })
    await nft(edge, natRules(nat, address, forward))
    if (portMapping) await this.#startPortMapping(edge)
    return this.#addSite({ name, namespace, nat, address, publicAddress: `${net}.2`, edge, net })
  }

  /** Gives a machine a public IPv6 address. It has a link of its own, because no home translates IPv6. */
  async addIpv6(name: string): Promise<void> {
    const site = this.#site(name)
    const net = `2001:db8:${site.net.split('.')[2]}:`
    site.ip6 = `${net}:2`
    // Detecting duplicates would keep the link silent for its first seconds.
    await setKernel(this.#core, { 'ipv6/conf/all/forwarding': 1, 'ipv6/conf/default/accept_dad': 0 })
    await ip([`link add v6-${name} netns ${this.#core} type veth peer name eth6 netns ${site.namespace}`])
    await ip([`addr add ${net}:1/64 dev v6-${name} nodad`, `link set v6-${name} up`], this.#core)
    await ip(
      [`addr add ${site.ip6}/64 dev eth6 nodad`, 'link set eth6 up', `route add ::/0 via ${net}:1`],
      site.namespace
    )
    if (this.#isDetoured) await this.#detourIpv6(name)
  }

  async removeIpv4(name: string): Promise<void> {
    const { address, namespace } = this.#site(name)
    await ip([`addr del ${address}/24 dev eth0`], namespace)
  }

  /** Links two machines by a network that nobody else can reach. */
  async addPrivateNetwork(one: string, other: string): Promise<void> {
    const sites = [this.#site(one), this.#site(other)] as const
    await ip([`link add inner netns ${sites[0].namespace} type veth peer name inner netns ${sites[1].namespace}`])
    for (const [index, site] of sites.entries()) {
      site.lan = `10.0.0.${index + 1}`
      await ip([`addr add ${site.lan}/24 dev inner`, 'link set inner up'], site.namespace)
    }
  }

  /** Keeps TCP connections from the internet out of a machine. */
  async setFirewall(name: string, firewall: Firewall): Promise<void> {
    await nft(
      this.#site(name).namespace,
      `table inet firewall {
        chain input {
          type filter hook input priority filter; policy accept;
          iifname "eth*" tcp flags & (syn | ack) == syn ${firewall === 'drop' ? 'drop' : 'reject with tcp reset'}
        }
      }`
    )
  }

  /** Makes a machine's links slow and lossy. The seed picks the lost packets by their count. Call it after `addIpv6`. */
  async setLinkQuality(name: string, { kbits, lossPercent }: LinkQuality, seed = 1): Promise<void> {
    const random = new Random(seed)
    const { namespace, ip6 } = this.#site(name)
    const links = ip6 === undefined ? 1 : 2
    const ends = { [namespace]: ['eth0', 'eth6'], [this.#core]: [`to-${name}`, `v6-${name}`] }
    for (const [where, all] of Object.entries(ends)) {
      const devices = all.slice(0, links)
      const lines = devices.map(
        (device) => `qdisc add dev ${device} root tbf rate ${kbits}kbit burst 4kb latency 500ms\n`
      )
      await run('tc', ['-n', where, '-batch', '-'], { input: lines.join('') })
      if (lossPercent === 0) continue
      const lost = random.shuffle([...Array(LOSS_PERIOD).keys()]).slice(0, (LOSS_PERIOD * lossPercent) / 100)
      await nft(
        where,
        `table inet loss {
          chain arrival {
            type filter hook prerouting priority raw; policy accept;
            iifname { ${devices.map((device) => `"${device}"`).join(', ')} } numgen inc mod ${LOSS_PERIOD} { ${lost.join(', ')} } drop
          }
        }`
      )
    }
  }

  /** Delays every packet from one site to another by this time each way; 0 for none. */
  async setDelay(delayMs: number): Promise<void> {
    if (!(delayMs >= 0 && delayMs <= DELAY_MAX_MS)) throw new Error(`a delay has 0 to ${DELAY_MAX_MS} ms`)
    if (delayMs === 0 && !this.#isDetoured) return
    const line = this.#delayLine
    if (line === null) throw new Error('the lab has been taken down')
    await this.#delayLineReady
    if (!this.#isDetoured) await this.#detourAll()
    const told = once(line, 'message')
    line.send({ delayMs })
    await told
  }

  /** Cuts two groups of hosts off from each other: packets between them vanish. */
  async partition(one: string[], other: string[]): Promise<void> {
    const nets = (names: string[]): string => names.map((name) => `${this.#site(name).net}.0/24`).join(', ')
    const [a, b] = [nets(one), nets(other)]
    await nft(
      this.#core,
      `table ip partition
      delete table ip partition
      table ip partition {
        chain forward {
          type filter hook forward priority -10; policy accept;
          ip saddr { ${a} } ip daddr { ${b} } drop
          ip saddr { ${b} } ip daddr { ${a} } drop
        }
      }`
    )
  }

  /** Ends the partition. */
  async heal(): Promise<void> {
    await nft(this.#core, 'table ip partition\ndelete table ip partition')
  }

  /** Gives a site the next public address, as a provider does overnight. The old address's NAT mappings are lost. */
  async changePublicAddress(name: string): Promise<string> {
    const site = this.#site(name)
    const device = site.nat === null ? 'eth0' : 'wan'
    const next = `${site.net}.${Number(site.publicAddress.split('.')[3]) + 1}`
    await ip(
      [
        `addr del ${site.publicAddress}/24 dev ${device}`,
        `addr add ${next}/24 dev ${device}`,
        `route replace default via ${site.net}.1 dev ${device}`
      ],
      site.edge
    )
    site.publicAddress = next
    if (site.nat === null) site.address = next
    return next
  }

  /** Gives a machine the next IPv6 address. */
  async changeIpv6(name: string): Promise<void> {
    const site = this.#site(name)
    if (site.ip6 === undefined) throw new Error(`${name} has no IPv6`)
    const next = site.ip6.replace(/\d+$/, (last) => String(Number(last) + 1))
    await ip([`addr add ${next}/64 dev eth6 nodad`, `addr del ${site.ip6}/64 dev eth6`], site.namespace)
    site.ip6 = next
  }

  /** Gives a machine behind NAT another address in its home. */
  async changeLanAddress(name: string): Promise<string> {
    const site = this.#site(name)
    if (site.nat === null) throw new Error(`${name} is in no home`)
    const next = `${LAN}.${Number(site.address.split('.')[3]) + 1}`
    await ip(
      [
        `addr del ${site.address}/24 dev eth0`,
        `addr add ${next}/24 dev eth0`,
        `route replace default via ${LAN}.1 dev eth0`
      ],
      site.namespace
    )
    site.address = next
    return next
  }

  /** Removes everything; idempotent. */
  async destroy(): Promise<void> {
    const line = this.#delayLine
    this.#delayLine = null
    // The routers go last, with the device that the delay line waits on.
    for (const namespace of this.#namespaces.splice(0).reverse()) await removeNamespace(namespace)
    if (line !== null && line.exitCode === null && line.signalCode === null) {
      const ended = once(line, 'exit')
      line.kill('SIGKILL')
      await ended
    }
    for (const dir of this.#dirs.splice(0)) await rm(dir, { recursive: true, force: true })
    this.#sites.clear()
  }

  /** Describes the layout, with a line for each machine. */
  describe(): string[] {
    return [...this.#sites.values()].map(({ name, nat, address, publicAddress, namespace }) => {
      const where = nat === null ? `public ${publicAddress}` : `${address} behind a ${nat} NAT at ${publicAddress}`
      return `${name}: ${where} (${namespace})`
    })
  }

  get #core(): string {
    return `${this.#prefix}internet`
  }

  #site(name: string): Site {
    const site = this.#sites.get(name)
    if (site === undefined) throw new Error(`the lab has no host ${name}`)
    return site
  }

  #addSite(site: Site): Site {
    this.#sites.set(site.name, site)
    return site
  }

  #checkName(name: string): string {
    if (!NAME.test(name)) throw new Error(`${name}: the name of a host has 1 to 12 lower-case letters and digits`)
    if (this.#sites.has(name)) throw new Error(`the lab has a host ${name} already`)
    return name
  }

  async #createNamespace(name: string): Promise<string> {
    const namespace = `${this.#prefix}${name}`
    await ip([`netns add ${namespace}`])
    this.#namespaces.push(namespace)
    await ip(['link set lo up'], namespace)
    return namespace
  }

  async #createCore(): Promise<void> {
    await this.#createNamespace('internet')
    await setKernel(this.#core, {
      'ipv4/ip_forward': 1,
      'ipv4/conf/all/rp_filter': 0,
      'ipv4/conf/default/rp_filter': 0
    })
    await ip([`tuntap add dev ${DELAY_DEVICE} mode tun`, `link set ${DELAY_DEVICE} txqueuelen 10000 up`], this.#core)
    this.#startDelayLine()
  }

  /** A link between a site and the internet, with a public network of its own. */
  async #connect(name: string, edge: string, device: string): Promise<string> {
    const net = `11.0.${this.#sites.size + 1}`
    await ip([`link add to-${name} netns ${this.#core} type veth peer name ${device} netns ${edge}`])
    await ip([`addr add ${net}.1/24 dev to-${name}`, `link set to-${name} up`], this.#core)
    await ip(
      [`addr add ${net}.2/24 dev ${device}`, `link set ${device} up`, `route add default via ${net}.1 dev ${device}`],
      edge
    )
    if (this.#isDetoured) await ip([this.#detour(name)], this.#core)
    return net
  }

  /** Routes a site's packets to the delay line. The main table routes them from there. */
  #detour(name: string): string {
    return `rule add iif to-${name} lookup ${DELAY_TABLE} pref ${DELAY_TABLE}`
  }

  /** Starts the router's daemon; it ends with the namespace. */
  async #startPortMapping(edge: string): Promise<void> {
    await nft(edge, PORT_MAPPING_RULES)
    const dir = await mkdtemp(join(tmpdir(), 'hp-port-mapping-'))
    this.#dirs.push(dir)
    const config = join(dir, 'miniupnpd.conf')
    await writeFile(config, portMappingConfig(dir))
    const args = ['netns', 'exec', edge, 'miniupnpd', '-d', '-f', config, '-P', join(dir, 'pid')]
    const daemon = spawn('ip', args, { stdio: ['ignore', 'ignore', 'pipe'] })
    let said = ''
    daemon.stderr.on('data', (chunk: Buffer) => {
      said = (said + chunk.toString()).slice(-MAX_SAID)
    })
    await Promise.race([
      waitUntil('miniupnpd to listen', () => said.includes('Listening for NAT-PMP')),
      once(daemon, 'exit').then(() => Promise.reject(new Error(`miniupnpd ended: ${said}`)))
    ])
  }

  async #detourAll(): Promise<void> {
    this.#isDetoured = true
    const detours = [...this.#sites.keys()].map((name) => this.#detour(name))
    await ip([`route add default dev ${DELAY_DEVICE} table ${DELAY_TABLE}`, ...detours], this.#core)
    for (const { name, ip6 } of this.#sites.values()) if (ip6 !== undefined) await this.#detourIpv6(name)
  }

  async #detourIpv6(name: string): Promise<void> {
    const route = `route replace default dev ${DELAY_DEVICE} table ${DELAY_TABLE}`
    const rule = `rule add iif v6-${name} lookup ${DELAY_TABLE} pref ${DELAY_TABLE}`
    await run('ip', ['-6', '-n', this.#core, '-batch', '-'], { input: `${route}\n${rule}\n` })
  }

  #startDelayLine(): void {
    // The delay line gets its own process group, so that it survives Ctrl-C and can clean up after the parent.
    const line = spawn(process.execPath, [DELAY_LINE, this.#core, DELAY_DEVICE], {
      detached: true,
      stdio: ['ignore', 'inherit', 'inherit', 'ipc']
    })
    this.#delayLine = line
    this.#delayLineReady = Promise.race([
      once(line, 'message'),
      once(line, 'exit').then(([code, signal]) => Promise.reject(new Error(`the delay line ended (${signal ?? code})`)))
    ])
    // `setDelay` reports the failure.
    this.#delayLineReady.catch(() => {})
  }
}
