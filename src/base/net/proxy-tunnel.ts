/**
 * Opens a TCP connection directly, or else through a tunnel (CONNECT) of the HTTP proxy in `HTTPS_PROXY`.
 *
 * A firewall may drop packets in silence, so the proxy cannot wait until the direct attempt has failed. The direct attempt
 * gets a head start, and the first connection wins. Only the caller ends a direct attempt, which may be merely slow.
 */
import { EventEmitter } from 'node:events'
import type { ClientRequest } from 'node:http'
import type { Socket, TcpNetConnectOpts } from 'node:net'
import { BoundedMap } from '../util/collections/index.ts'
import { errorCodeOf, messageOf } from '../util/thrown.ts'
import { LoginRefused, ProxyLogins } from './proxy-logins.ts'
import { findProxy, type HttpProxy } from './proxy-settings.ts'

const HEAD_START_MS = 1500
/** After the direct attempt has failed, the proxy's ends at this age, before a caller's timeout would hide the cause. */
const SILENCE_MS = 9500
/** After a tunnel has overtaken a direct attempt, that host's next ones get no head start for this long. */
const REMEMBERED_MS = 300_000

const tunnels = new WeakSet<Socket>()
const tunnelledMs = new BoundedMap<string, number>(256)

/** The remote address of such a socket is the proxy's, and says nothing about the other end. */
export const isTunnel = (socket: Socket): boolean => tunnels.has(socket)

/** Returns `outer`, which is a tunnel if the socket below it is one. */
export function layerOver<Outer extends Socket>(inner: Socket, outer: Outer): Outer {
  if (isTunnel(inner)) tunnels.add(outer)
  return outer
}

type Target = Pick<TcpNetConnectOpts, 'port' | 'lookup' | 'localAddress'> & { host: string }

let login: { key: string; attempts: ProxyLogins } | undefined

/** The hosts that the operator has named, as opposed to those that peers announce. */
export const configuredHosts = new Set<string>()

/** Why the proxy has refused this process's password, unless it has accepted it since. */
export const proxyRefusal = (): string | null => login?.attempts.refusal ?? null

function openTunnel(proxy: HttpProxy, target: Target, signal: AbortSignal): Promise<Socket> {
  const key = `${proxy.origin} ${proxy.authorization}`
  if (login?.key !== key) login = { key, attempts: new ProxyLogins() }
  const request = () => requestTunnel(proxy, target, signal)
  // Without a password, there is no account to lock.
  return proxy.authorization === undefined
    ? request()
    : login.attempts.attempt(`${target.host} ${target.port}`, request, configuredHosts.has(target.host))
}

async function requestTunnel(proxy: HttpProxy, target: Target, signal: AbortSignal): Promise<Socket> {
  const { HttpsProxyAgent } = await import('https-proxy-agent')
  signal.throwIfAborted()
  const { host, port, lookup, localAddress } = target
  const headers = proxy.authorization === undefined ? {} : { 'Proxy-Authorization': proxy.authorization }
  const agent = new HttpsProxyAgent(proxy.origin, { headers, lookup, localAddress, signal })
  let status = 0
  // The agent uses the request only for its events.
  const request = new EventEmitter().once('proxyConnect', ({ statusCode }: { statusCode: number }) => {
    status = statusCode
  })
  const socket = await agent
    .connect(request as ClientRequest, { host, port, secureEndpoint: false })
    .catch((error: unknown) => {
      // The parser's errors quote the proxy, which may echo the password.
      throw new Error(`the proxy ${proxy.origin} gives no answer (${errorCodeOf(error) ?? 'is it an HTTP proxy?'})`)
    })
  socket.on('error', () => {})
  if (status === 200) return socket.setNoDelay(true)
  socket.destroy()
  const answer = `the proxy ${proxy.origin} answers with the status ${status}`
  if (status === 401 || status === 407)
    throw new LoginRefused(`${answer}: check the user and the password in HTTPS_PROXY`)
  throw new Error(status === 403 ? `${answer}: it must allow this host and the port ${port}` : answer)
}

/** What the proxy has to say follows the direct attempt's error, whose code stays. */
export function combineFailures(direct: unknown, byProxy: unknown): Error {
  return Object.assign(new Error(`${messageOf(direct)}, and ${messageOf(byProxy)}`), { code: errorCodeOf(direct) })
}

/** Splits the message of a failure of `connectOrTunnel` into those of the direct attempt and of the proxy. */
export const splitFailure = (message: string): string[] => message.split(/, and (?=the proxy |HTTPS_PROXY )/)

/**
 * @param connectDirectly must give up when its signal is aborted
 * @param onProxyFailure is called if only the direct attempt is left, so that the caller's timeout can name the cause
 */
export function connectOrTunnel(
  target: Target,
  connectDirectly: (signal: AbortSignal) => Promise<Socket>,
  signal: AbortSignal,
  onProxyFailure: (error: unknown) => void = () => {}
): Promise<Socket> {
  const proxy = findProxy(target.host)
  if (proxy === null) return connectDirectly(signal)
  if (proxy instanceof Error) {
    onProxyFailure(proxy)
    return connectDirectly(signal).catch((error) => Promise.reject(combineFailures(error, proxy)))
  }
  const name = `${target.host} ${target.port}`
  const startMs = performance.now()
  const isRemembered = startMs - (tunnelledMs.get(name) ?? -REMEMBERED_MS) < REMEMBERED_MS
  return new Promise((resolve, reject) => {
    signal.throwIfAborted()
    const [direct, tunnel] = [new AbortController(), new AbortController()]
    const failures: { direct?: unknown; tunnel?: unknown } = {}
    let isSettled = false
    let isTunnelStarted = false
    const settle = (winner?: AbortController): void => {
      isSettled = true
      clearTimeout(timer)
      signal.removeEventListener('abort', abort)
      for (const attempt of [direct, tunnel]) if (attempt !== winner) attempt.abort()
    }
    const abort = (): void => {
      settle()
      reject(signal.reason)
    }
    const win = (attempt: AbortController, socket: Socket): void => {
      if (isSettled) return void socket.destroy()
      settle(attempt)
      if (attempt === direct) tunnelledMs.delete(name)
      else {
        tunnels.add(socket)
        // Some proxies accept a tunnel before they try it, and would then win against a working direct way for ever.
        if (!isRemembered && failures.direct === undefined) tunnelledMs.set(name, performance.now())
      }
      resolve(socket)
    }
    const fail = (way: keyof typeof failures, error: unknown): void => {
      if (isSettled) return
      clearTimeout(timer)
      failures[way] = error
      const other = way === 'direct' ? 'tunnel' : 'direct'
      if (failures[other] !== undefined) {
        settle()
        return void reject(combineFailures(failures.direct, failures.tunnel))
      }
      if (way === 'tunnel') return void onProxyFailure(error)
      startTunnel()
      const silence = new Error(`the proxy ${proxy.origin} gives no answer`)
      timer = setTimeout(() => fail('tunnel', silence), Math.max(0, startMs + SILENCE_MS - performance.now()))
    }
    const startTunnel = (): void => {
      if (isTunnelStarted) return
      isTunnelStarted = true
      openTunnel(proxy, target, tunnel.signal).then(
        (socket) => win(tunnel, socket),
        (error: unknown) => fail('tunnel', error)
      )
    }
    let timer: NodeJS.Timeout = setTimeout(startTunnel, isRemembered ? 0 : HEAD_START_MS)
    signal.addEventListener('abort', abort)
    connectDirectly(direct.signal).then(
      (socket) => win(direct, socket),
      (error: unknown) => fail('direct', error)
    )
  })
}
