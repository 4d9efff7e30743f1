/**
 * Reads `https_proxy` and `no_proxy` as curl does. src/sdk/python_client/proxy.py has the same rules.
 * proxy-from-env knows no networks in `no_proxy`, which the manual promises.
 * The password is kept apart from the URL, so that no message or library can show it.
 */
import { BlockList, isIP } from 'node:net'

export interface HttpProxy {
  /** Has no user name and no password. */
  origin: string
  /** The value of `Proxy-Authorization`. */
  authorization?: string
}

type Environment = Record<string, string | undefined>

const UNUSABLE = 'HTTPS_PROXY is not used, because it does not have the form http://[USER:PASSWORD@]HOST:PORT'
/** At the proxy, the loopback and link-local addresses would be those of the proxy's own machine. */
const NEVER = 'localhost,127.0.0.0/8,0.0.0.0/8,169.254.0.0/16,::/127,fe80::/10'

/** Returns null if no proxy is set, and an error if the setting is of no use. */
export function readProxy(env: Environment = process.env): HttpProxy | Error | null {
  const text = (env.https_proxy || env.HTTPS_PROXY)?.trim()
  if (!text) return null
  // People leave `@`, `/` and `#` in a password unescaped. A URL parser would take a piece of it for the host.
  const [, scheme = 'http', credentials, place = ''] = /^(?:(\w+):\/\/)?(?:(.*)@)?(.*)$/s.exec(text) ?? []
  const [, host, port] = /^([\w.-]+|\[[\da-f:.]+\])(?::(\d+))?\/?$/i.exec(place) ?? []
  const origin = `${scheme.toLowerCase()}://${host}:${port ?? (/^https$/i.test(scheme) ? 443 : 1080)}`
  if (host === undefined || !/^https?$/i.test(scheme) || !URL.canParse(origin)) return new Error(UNUSABLE)
  if (!credentials) return { origin }
  const pair = decodePercents(credentials.includes(':') ? credentials : `${credentials}:`)
  return { origin, authorization: `Basic ${pair.toString('base64')}` }
}

/** Gives bytes, because a proxy may expect a password in Latin-1. */
function decodePercents(text: string): Buffer {
  const pieces = text.split(/%([\da-f]{2})/i)
  return Buffer.concat(pieces.map((piece, at) => Buffer.from(piece, at % 2 === 1 ? 'hex' : 'utf8')))
}

/** Like `readProxy`, but also null for a host that is only ever dialled directly. */
export function findProxy(host: string, env: Environment = process.env): HttpProxy | Error | null {
  const proxy = readProxy(env)
  const listed = (env.no_proxy || env.NO_PROXY)?.trim() ?? ''
  if (proxy === null || listed === '*') return null
  const name = host.toLowerCase().replace(/\.$/, '')
  const entries = `${NEVER},${listed}`.toLowerCase().split(/[\s,]+/)
  return entries.some((entry) => (isIP(name) ? isInNetwork(name, entry) : isInDomain(name, entry))) ? null : proxy
}

function isInDomain(name: string, entry: string): boolean {
  const domain = entry.replace(/^\.|\.$/g, '')
  return domain !== '' && `.${name}`.endsWith(`.${domain}`)
}

function isInNetwork(ip: string, entry: string): boolean {
  const [, network = '', bits] = /^([^/]+)(?:\/(\d+))?$/.exec(entry) ?? []
  const most = isIP(network) === 4 ? 32 : 128
  if (!isIP(network) || Number(bits ?? most) > most) return false
  const list = new BlockList()
  list.addSubnet(network, Number(bits ?? most), most === 32 ? 'ipv4' : 'ipv6')
  return list.check(ip, isIP(ip) === 4 ? 'ipv4' : 'ipv6')
}
