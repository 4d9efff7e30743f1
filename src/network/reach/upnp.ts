/**
 * A minimal UPnP client that asks a router to forward TCP ports, by three SOAP actions that every version of the
 * service has. @achingbrain/nat-port-mapper 4.0.5 is not used, because it reads an answer of any size.
 */

import { randomInt } from 'node:crypto'
import { request } from 'node:http'
import { isIPv4 } from 'node:net'

/** These services are tried in order, because a router may offer several while only one is connected. */
const SERVICES = ['WANIPConnection:2', 'WANIPConnection:1', 'WANPPPConnection:1'].map(
  (name) => `urn:schemas-upnp-org:service:${name}`
)
/** Routers describe themselves in some 10 KiB. */
const ANSWER_MAX_BYTES = 256 * 1024
const ERROR_CONFLICT = 718
const ERROR_ONLY_PERMANENT = 725
/** Ports outside that are tried after the wanted one. */
const OTHER_PORTS = 4
const OTHER_PORTS_FROM = 49_152

interface Service {
  type: string
  control: URL
}

/** A refusal by the router. */
class UpnpError extends Error {
  override readonly name = 'UpnpError'
  readonly code: number

  constructor(code: number, description: string) {
    super(`the router refuses: ${description.slice(0, 100) || 'no reason given'} (${code})`)
    this.code = code
  }
}

export class UpnpRouter {
  readonly #internalHost: string
  readonly #service: Service
  /** Maps internal ports to external ports. */
  readonly #given = new Map<number, number>()

  private constructor(internalHost: string, service: Service) {
    this.#internalHost = internalHost
    this.#service = service
  }

  /**
   * @param location where the router describes itself
   * @param internalHost own address, to which the router is to forward
   */
  static async open(location: URL, internalHost: string, signal: AbortSignal): Promise<UpnpRouter> {
    const { text } = await exchange(location, internalHost, signal)
    let reason: unknown = new Error('the router forwards no ports')
    for (const service of readServices(text, location)) {
      const router = new UpnpRouter(internalHost, service)
      try {
        await router.externalIp(signal)
        return router
      } catch (error) {
        signal.throwIfAborted()
        reason = error
      }
    }
    throw reason
  }

  async externalIp(signal: AbortSignal): Promise<string> {
    const ip = textOf(await this.#call('GetExternalIPAddress', {}, signal), 'NewExternalIPAddress')
    if (!isIPv4(ip) || ip === '0.0.0.0') throw new Error('the router has no external address')
    return ip
  }

  /** Requests the same external port, or the port of the earlier mapping. A taken port is replaced by another. */
  async map(port: number, lifetimeS: number, description: string, signal: AbortSignal): Promise<number> {
    let externalPort = this.#given.get(port) ?? port
    let leaseS = lifetimeS
    for (let left = OTHER_PORTS; ;) {
      try {
        await this.#add(port, externalPort, leaseS, description, signal)
        this.#given.set(port, externalPort)
        return externalPort
      } catch (error) {
        const code = error instanceof UpnpError ? error.code : 0
        if (code === ERROR_ONLY_PERMANENT && leaseS !== 0) leaseS = 0
        else if (code === ERROR_CONFLICT && left-- > 0) externalPort = randomInt(OTHER_PORTS_FROM, 65_536)
        else throw error
      }
    }
  }

  /** Removes all mappings. */
  async stop(signal: AbortSignal): Promise<void> {
    for (const externalPort of this.#given.values()) {
      const mapping = { NewRemoteHost: '', NewExternalPort: externalPort, NewProtocol: 'TCP' }
      // The router may have forgotten it.
      await this.#call('DeletePortMapping', mapping, signal).catch(() => {})
    }
    this.#given.clear()
  }

  async #add(port: number, externalPort: number, leaseS: number, description: string, signal: AbortSignal) {
    const mapping = {
      NewRemoteHost: '',
      NewExternalPort: externalPort,
      NewProtocol: 'TCP',
      NewInternalPort: port,
      NewInternalClient: this.#internalHost,
      NewEnabled: 1,
      NewPortMappingDescription: description,
      NewLeaseDuration: leaseS
    }
    await this.#call('AddPortMapping', mapping, signal)
  }

  /** Calls a SOAP action. The values come from this node and need no XML escaping. */
  async #call(action: string, values: Record<string, string | number>, signal: AbortSignal): Promise<string> {
    const { type, control } = this.#service
    const parts = Object.entries(values).map(([name, value]) => `<${name}>${value}</${name}>`)
    const body =
      '<?xml version="1.0"?>\r\n<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/" ' +
      's:encodingStyle="http://schemas.xmlsoap.org/soap/encoding/"><s:Body>' +
      `<u:${action} xmlns:u="${type}">${parts.join('')}</u:${action}></s:Body></s:Envelope>\r\n`
    const { status, text } = await exchange(control, this.#internalHost, signal, `"${type}#${action}"`, body)
    if (status !== 200) throw new UpnpError(Number(textOf(text, 'errorCode')), textOf(text, 'errorDescription'))
    return text
  }
}

/** Sends one request from this machine's address. A request with a body calls an action. */
function exchange(
  url: URL,
  localAddress: string,
  signal: AbortSignal,
  action?: string,
  body = ''
): Promise<{ status: number; text: string }> {
  const headers = { 'Content-Type': 'text/xml; charset="utf-8"', 'Content-Length': Buffer.byteLength(body) }
  const options =
    action === undefined ? {} : { method: 'POST', headers: { ...headers, SOAPAction: action, Connection: 'close' } }
  return new Promise((resolve, reject) => {
    const asking = request(url, { agent: false, localAddress, signal, ...options }, (response) => {
      const chunks: Buffer[] = []
      let bytes = 0
      response.on('data', (chunk: Buffer) => {
        chunks.push(chunk)
        bytes += chunk.byteLength
        if (bytes > ANSWER_MAX_BYTES) response.destroy(new Error("the router's response is too large"))
      })
      response.on('error', reject)
      response.on('end', () => resolve({ status: response.statusCode ?? 0, text: Buffer.concat(chunks).toString() }))
    })
    asking.on('error', reject)
    asking.end(body)
  })
}

/** Yields each opening tag without its prefix, and the text after it. Takes linear time on any input. */
function* readTags(xml: string): Generator<{ name: string; text: string }> {
  for (const piece of xml.split('<').slice(1)) {
    const end = piece.indexOf('>')
    if (end < 0 || piece.startsWith('/')) continue
    const [name = ''] = piece.slice(0, end).split(/[\s/]/, 1)
    const text = piece.slice(end + 1).trim()
    yield { name: name.slice(name.indexOf(':') + 1), text: text.replaceAll('&amp;', '&') }
  }
}

function textOf(xml: string, wanted: string): string {
  for (const { name, text } of readTags(xml)) if (name === wanted) return text
  return ''
}

/** Services of the router that forward ports, in the order in which they are to be tried. */
function readServices(description: string, location: URL): Service[] {
  const found: Service[] = []
  const base = textOf(description, 'URLBase') || location.href
  let type = ''
  for (const { name, text } of readTags(description)) {
    if (name === 'service') type = ''
    else if (name === 'serviceType') type = text
    else if (name === 'controlURL' && SERVICES.includes(type)) {
      const control = URL.canParse(text, base) ? new URL(text, base) : location
      // A router may not send us to another machine.
      if (control.protocol === 'http:' && control.hostname === location.hostname) found.push({ type, control })
    }
  }
  return found.sort((a, b) => SERVICES.indexOf(a.type) - SERVICES.indexOf(b.type))
}
