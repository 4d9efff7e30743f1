/**
 * Manages the processes of one run of the adapted web server: spawns it, finds out where it listens, waits until it is
 * ready or quiet, and stops it. Both writer.ts and reader.ts use it.
 */

import type { ChildProcess } from 'node:child_process'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { marks } from '../../sdk/node/marks.ts'
import { runningNow } from '../../sdk/node/running-clock.ts'
import {
  birthOf,
  findTcpListeners,
  hasLocalRoute,
  hasOwnNetwork,
  IS_SANDBOXED,
  isAlive,
  listSandboxed,
  listThreads,
  type TcpListener,
  type Thread,
  withDescendants
} from '../machine.ts'
import { type AdapterOptions, ANNOUNCEMENT, BUSY_START_FACTOR, START_FACTOR } from '../options.ts'
import { NOT_FOUND, signalQuietly, startProgram, warnOperator } from '../program.ts'
import { awaitEnd, endProcesses, Quiet, whileStopped } from '../quiet.ts'
import { writeHelper } from '../stdio/run-folders.ts'
import { REMOTE_PEER, REMOTE_PEER_IPV6 } from './callers.ts'
import type { Address, TcpAddress } from './connection.ts'
import { isInMemory } from './copy-layout.ts'
import { HEAD_BYTES_MAX } from './message.ts'
import { choosePort, doubtPort, findNamedPorts, PORT, type PortRule } from './port-choice.ts'
import { PRELOADS, readOpened } from './preloads.ts'
import { withPort } from './shared-loopback.ts'

const POLL_MS = 10
/**
 * Scanning the processes for TCP listeners costs more than checking for the socket, so only every fourth poll does it.
 */
const POLLS_PER_SEARCH = 4
/** A start is examined this often, to tell whether the server computes. */
const SAMPLE_MS = 250
/** The work of a younger process does not count, because a server may start a crashing worker again and again. */
const SETTLED_AGE_MS = 2000
/** A ledger's request that has used up its time still gets this long to go quiet. */
const SETTLE_MS_MIN = 500
/** A contract may not bind the ports below this one. */
const UNPRIVILEGED_PORTS = 1024
const ALL_PORTS = 65_536

const SHARED_NETWORK =
  'the server listens on a TCP port, where others on this machine could reach it: run the node in a sandbox without network, or listen on the unix socket that HP_SOCKET names'
const SEES_LOOPBACK =
  'the server would take every caller for a local one, because a remote address needs the sandbox, and all validators upgraded to wire version 11. To do without, turn off whatever the server grants to 127.0.0.1, and set "localproxy": true in "adapteroptions" of contract.json'
const FIXED_PORT =
  'the server has a fixed port, so it cannot run twice without a sandbox: let it listen only on the port that the variable PORT names'

/** The server will not serve. The message is the same on all nodes, and meant for users. */
export class StartFailure extends Error {}

/** A further server has ignored its free port, or has ended as it would if it found its usual one taken. */
export class PortClash extends StartFailure {}

type OwnOptions = 'port' | 'portrule' | 'home' | 'entropy' | 'localproxy' | 'survey' | 'announce'

interface ServerOptions extends Pick<AdapterOptions, OwnOptions> {
  /** The private copy of bin/ from which the server runs (../mirror.ts), if there is one. */
  bin?: string | undefined
  /** The only TCP port that this server may open, because another one runs beside it (shared-loopback.ts). */
  freePort?: number | undefined
  /** It serves reads, which can leave a request to a ledger. So none of its threads is ever excused from being quiet. */
  isReader?: boolean
}

const placeOf = (address: Address): string | number => ('path' in address ? address.path : address.port)

/**
 * One run of the web server. It stays in the contract's process group, so the node pauses and kills it with the
 * adapter.
 */
export class WebServer {
  /** Null until it takes connections. */
  address: Address | null = null
  readonly #child: ChildProcess
  readonly #socketPath: string
  /**
   * The start time of each known process of the server. Workers must be remembered, since they cannot be found once
   * their parent has crashed.
   */
  readonly #family = new Map<number, string>()
  readonly #quiet: Quiet
  readonly #isReader: boolean
  /** Where a connection to a TCP port comes from. With `none`, it would be the loopback, which the project has not chosen. */
  readonly #source: 'remote' | 'loopback' | 'none'
  #exit: string | null = null
  readonly #namedPort: number | undefined
  readonly #freePort: number | undefined
  readonly #rule: PortRule | undefined
  /** Where a server with several ports most likely takes requests, the likeliest first. */
  readonly likelyPorts: number[]
  /** The port for requests, if nothing names it. A likelier one may yet open. */
  #guessedPort: number | null = null
  #probe: { socket: Socket; place: string | number } | null = null
  #failedProbes = 0
  /** True if it has stayed busy after a pause. Until the next `settle`, further pauses do not wait for it again. */
  #isRestless = false

  /** @param folder a private folder, whose `server` is replaced */
  constructor(words: readonly string[], stateDir: string, folder: string, options: ServerOptions = {}) {
    const { bin, port, home, freePort } = options
    const usualPort = (port === undefined && freePort) || PORT
    const own = `${folder}/server`
    rmSync(own, { recursive: true, force: true })
    mkdirSync(own, { mode: 0o700 })
    for (const [name, text] of Object.entries(PRELOADS)) writeFileSync(`${own}/${name}`, text)
    this.#socketPath = `${own}/socket`
    this.#isReader = options.isReader === true
    const isLocal = options.localproxy === true
    if (isLocal) this.#source = 'loopback'
    else this.#source = hasLocalRoute(REMOTE_PEER) ? 'remote' : 'none'
    this.#quiet = new Quiet(() => this.pids())
    this.#namedPort = port
    this.#freePort = freePort
    // The profiling run of `hp-p2p check` (../profile.ts) only reports the ports, and so takes any.
    this.#rule = options.portrule ?? (options.survey ? 'lowest' : undefined)
    this.likelyPorts = [...new Set([usualPort, PORT]), ...findNamedPorts(words)]
    const env = {
      HP_SOCKET: this.#socketPath,
      HOST: '127.0.0.1',
      PORT: String(port ?? usualPort),
      // gunicorn and uvicorn take the headers of a proxy only from here.
      ...(!isLocal && { FORWARDED_ALLOW_IPS: process.env.FORWARDED_ALLOW_IPS ?? `${REMOTE_PEER},${REMOTE_PEER_IPV6}` }),
      // These four are for preloads.ts.
      HP_PEER: isLocal ? '127.0.0.1' : REMOTE_PEER,
      HP_SWAP_BELOW: String(hasOwnNetwork() && this.#source !== 'none' ? UNPRIVILEGED_PORTS : ALL_PORTS),
      HP_PORT: String(port ?? ''),
      // The adapter's own headers would take a large head beyond the default of Node.js.
      NODE_OPTIONS: `--require ${own}/preload.cjs --max-http-header-size=${2 * HEAD_BYTES_MAX}`,
      ...(this.#isReader && IS_SANDBOXED && !isInMemory(stateDir) && { HP_SORT_LISTINGS: '1' }),
      PYTHONPATH: own,
      PYTHONUNBUFFERED: '1',
      // Express would put stack traces, with this node's paths, into its error pages.
      NODE_ENV: 'production'
    }
    if (options.announce) console.error(ANNOUNCEMENT)
    this.#child = startProgram(withPort(words, usualPort), {
      stateDir,
      bin,
      env,
      home,
      scratch: own,
      preload: options.entropy === false ? undefined : () => writeHelper('entropy', own),
      stdio: ['ignore', 'inherit', 'inherit']
    })
      .on('error', () => (this.#exit ??= 'could not be started'))
      .on('exit', (code, signal) => {
        this.#exit ??= code === NOT_FOUND ? 'was not found' : `ended with ${code ?? signal}`
      })
    this.#child.unref()
  }

  get hasEnded(): boolean {
    return this.#exit !== null || !isAlive(this.#child.pid ?? 0)
  }

  /** Returns false if the server takes no connection within this time. @throws StartFailure */
  async waitUntilListening(ms: number): Promise<boolean> {
    const endMs = runningNow() + ms
    for (let poll = 0; this.address === null; poll++) {
      this.#checkExit()
      if (runningNow() >= endMs) return false
      if (poll % POLLS_PER_SEARCH === 1 || (this.#probe === null && existsSync(this.#socketPath))) this.#search()
      // A start has its own time limit, and is not charged to the request that happens to come first.
      await marks.uncounted(delay(POLL_MS))
    }
    return true
  }

  /**
   * Waits for a start, and returns false if it takes too long. A slow or busy machine needs more time for the same work,
   * so the time in which the server computes has a limit of its own.
   *
   * @param timeoutMs the option `timeout`
   * @throws StartFailure
   */
  async waitForStart(timeoutMs: number): Promise<boolean> {
    const beganMs = runningNow()
    const seenMs = new Map<number, number>()
    let busyMs = 0
    for (let lastMs = beganMs; !(await this.waitUntilListening(SAMPLE_MS));) {
      const nowMs = runningNow()
      const pids = this.pids()
      for (const pid of pids) if (!seenMs.has(pid)) seenMs.set(pid, nowMs)
      const settled = pids.filter((pid) => nowMs - (seenMs.get(pid) ?? nowMs) >= SETTLED_AGE_MS)
      if (listThreads(settled).some(({ isBusy }) => isBusy)) busyMs += nowMs - lastMs
      lastMs = nowMs
      if (nowMs - beganMs >= Math.min(START_FACTOR * timeoutMs + busyMs, BUSY_START_FACTOR * timeoutMs)) return false
    }
    return true
  }

  /**
   * Waits until a server that listens has gone quiet. Only then is its port chosen for good, because chance decides
   * how many of its ports were open at the first search.
   *
   * @param isDeploy this is the trial of a deploy
   * @throws StartFailure
   */
  async finishStart(limitMs: number, isDeploy = false): Promise<void> {
    await this.settle(limitMs)
    if (this.hasEnded && !this.isAlive) {
      // Another node may not have seen it listen, and must give the same reason.
      while (this.#exit === null) await delay(1)
      this.#checkExit()
    }
    const found = this.#findAddresses()
    if (found.length === 0 || this.address === null) return
    const best = this.#choose(found, isDeploy)
    if ('port' in best && this.#source === 'none') throw new StartFailure(SEES_LOOPBACK)
    if (placeOf(best) !== placeOf(this.address)) this.address = best
    if ('port' in best && !IS_SANDBOXED && this.#freePort === undefined)
      warnOperator(
        `without a sandbox, whoever reaches the server's port ${best.port} can bypass the node and pose as any user`
      )
  }

  /** @throws StartFailure */
  #choose(found: Address[], isDeploy: boolean): Address {
    const likeliest = found[0] as Address
    const { swapped, places, listening } = this.#placePorts(found)
    const hasOwnSocket = 'path' in likeliest && !swapped.some(({ path }) => path === likeliest.path)
    if (this.#namedPort !== undefined || hasOwnSocket || (this.#rule === 'lowest' && 'path' in likeliest))
      return likeliest
    const { ports } = listening
    const port = choosePort(listening, this.#rule, isDeploy)
    if (typeof port === 'string') throw new StartFailure(port)
    if (ports.length > 1 && (isDeploy || !this.likelyPorts.includes(port)))
      warnOperator(
        `the server listens on the ports ${ports.join(', ')}, and gets its requests at ${port}. Set "port" in "adapteroptions" of contract.json before you change the server`
      )
    if (this.#rule !== 'lowest' && !this.likelyPorts.includes(port)) this.#guessedPort = port
    return places.get(port) as Address
  }

  /** Returns why the server must get no requests, if it has opened a port since its start that may be the one for users. */
  findPortDoubt(): string | null {
    if (this.#guessedPort === null) return null
    return doubtPort(this.#guessedPort, this.#placePorts(findTcpListeners(this.pids())).listening, this.#rule)
  }

  /** Finds the address of each open port. A preload may have swapped a port for a unix socket. */
  #placePorts(found: Address[]) {
    const opened = readOpened(this.#socketPath)
    const swapped = opened.filter(({ path }) => path !== '' && existsSync(path))
    const places = new Map<number, Address>()
    for (const { port, path } of swapped) if (!places.has(port)) places.set(port, { path })
    for (const address of found) if ('port' in address && !places.has(address.port)) places.set(address.port, address)
    const ports = [...places.keys()].sort((a, b) => a - b)
    return { swapped, places, listening: { ports, opened: opened.map(({ port }) => port), named: this.likelyPorts } }
  }

  #checkExit(): void {
    const Failure = this.#freePort === undefined ? StartFailure : PortClash
    if (this.#exit !== null)
      throw new Failure(`the server ${this.#exit} before it was ready: \`hp-p2p logs\` has its last lines`)
  }

  /** Lists where the server listens, the likeliest place for requests first. @throws StartFailure */
  #findAddresses(): Address[] {
    const listeners = findTcpListeners(this.pids()).map((each) => this.#withSource(each))
    if (listeners.length > 0 && IS_SANDBOXED && !hasOwnNetwork()) throw new StartFailure(SHARED_NETWORK)
    if (listeners.some(({ port }) => port !== (this.#freePort ?? port))) throw new PortClash(FIXED_PORT)
    const socket = existsSync(this.#socketPath) ? [{ path: this.#socketPath }] : []
    if (this.#namedPort !== undefined) return [...listeners.filter(({ port }) => port === this.#namedPort), ...socket]
    return [...socket, ...this.#rank(listeners)]
  }

  #withSource(listener: TcpListener): TcpAddress {
    if (this.#source !== 'remote') return listener
    return { ...listener, localAddress: listener.host === '::1' ? REMOTE_PEER_IPV6 : REMOTE_PEER }
  }

  #rank(listeners: TcpListener[]): TcpListener[] {
    const likely = this.likelyPorts.flatMap((wanted) => listeners.filter(({ port }) => port === wanted))
    return [...new Set([...likely, ...listeners])]
  }

  /** Lists the TCP ports that are open now, the likeliest for requests first. */
  listPorts(): number[] {
    return [...new Set(this.#rank(findTcpListeners(this.pids())).map(({ port }) => port))]
  }

  #search(): void {
    const found = this.#findAddresses()
    const [place] = found.map(placeOf)
    if (place === undefined || place === this.#probe?.place) return
    // A port for another protocol may never close the probe, and must not keep the right one from being tried.
    this.#probe?.socket.removeAllListeners('close').destroy()
    const hosts = found.filter((address) => placeOf(address) === place)
    this.#try(hosts[this.#failedProbes % hosts.length] as Address)
  }

  /**
   * Servers such as gunicorn listen before they have loaded the application, whose time and writes belong to the start.
   * A server is ready when it closes a connection that has ended without a request, which no application sees.
   */
  #try(address: Address): void {
    const socket = connect(address, () => socket.end())
    this.#probe = { socket: socket.resume().unref(), place: placeOf(address) }
    socket.on('error', () => {})
    socket.on('close', (hadError) => {
      this.#probe = null
      if (hadError) return void this.#failedProbes++
      this.pids()
      this.address = address
    })
  }

  /** Waits until the server has gone quiet. Returns false if it stays busy. */
  async settle(limitMs: number, holdMs = 0): Promise<boolean> {
    if (this.#isReader) return await this.#quiet.wait(limitMs, holdMs, false)
    this.#isRestless = false
    const isQuiet = await this.#quiet.wait(Math.max(limitMs, SETTLE_MS_MIN), holdMs)
    if (!isQuiet)
      warnOperator(
        'the server stays busy after it has responded. What it writes then can be lost, or make the nodes differ'
      )
    return isQuiet
  }

  /** Pauses the server for `work`. A pause interrupts its waits, so this ends only when it waits for its timers again. */
  async pauseFor(work: () => unknown, limitMs: number): Promise<void> {
    await whileStopped(this.pids(), work)
    // A thread that is still saving must stay awaited by the next wait, whose caller can refuse the requests.
    this.#isRestless ||= !(await this.#quiet.wait(limitMs, 0, false))
  }

  /** The threads as the last wait has found them. */
  get threads(): Thread[] {
    return this.#quiet.threads
  }

  get isAlive(): boolean {
    return this.pids().some(isAlive)
  }

  /** True if it is alive, and still has its place for requests open. */
  get isServing(): boolean {
    const { address } = this
    if (address === null || !this.isAlive) return false
    if ('path' in address) return !this.hasEnded && existsSync(address.path)
    return findTcpListeners(this.pids()).some(({ port }) => port === address.port)
  }

  terminate(): void {
    for (const pid of this.pids()) signalQuietly(pid, 'SIGTERM')
  }

  endsWithin(ms: number): Promise<boolean> {
    return awaitEnd(() => this.pids(), ms)
  }

  /** Sends SIGTERM, and kills what is left after the grace period. Returns false if a process had to be killed. */
  stop(graceMs: number): Promise<boolean> {
    return endProcesses(() => this.pids(), graceMs)
  }

  /** Kills all its processes, and waits until they can write no more. */
  async kill(): Promise<void> {
    await this.stop(0)
  }

  pids(): number[] {
    if (IS_SANDBOXED) return listSandboxed()
    const { pid } = this.#child
    const known = [...this.#family].flatMap(([member, birth]) =>
      birth !== '' && birth === birthOf(member) ? member : []
    )
    const pids = withDescendants(pid === undefined || this.#exit !== null ? known : [pid, ...known])
    this.#family.clear()
    for (const member of pids) this.#family.set(member, birthOf(member))
    return pids
  }
}
