import { createSocket, type RemoteInfo } from 'node:dgram'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { describe, expect, it, onTestFinished } from 'vitest'
import { PortMapper, type PortMapperParts } from '../../../src/network/reach/port-mapping.ts'
import { findRouter } from '../../../src/network/reach/ssdp.ts'
import { UpnpRouter } from '../../../src/network/reach/upnp.ts'
import { fakeParts, openDeadPort, until } from './helpers.ts'

const typeOf = (kind: string, name: string): string => `urn:schemas-upnp-org:${kind}:${name}`
const IP_1 = typeOf('service', 'WANIPConnection:1')
const IP_2 = typeOf('service', 'WANIPConnection:2')
const PPP_1 = typeOf('service', 'WANPPPConnection:1')

interface RouterKind {
  version: 1 | 2
  /** Services with the address outside of each. */
  services: Record<string, string>
  /** Ports outside that belong to others. */
  taken?: number[]
  isPermanentOnly?: boolean
  description?: string
}

interface Call {
  service: string
  action: string
  values: Record<string, string>
}

/** A router that speaks UPnP, and the group that it is searched in, on loopback. */
async function startRouter({ version, services, taken = [], isPermanentOnly = false, description }: RouterKind) {
  const mappings = new Map<string, string>()
  const calls: Call[] = []
  const refuse = (code: number, words: string) => ({
    status: 500,
    body: `<s:Fault><detail><UPnPError xmlns="urn:schemas-upnp-org:control-1-0"><errorCode>${code}</errorCode><errorDescription>${words}</errorDescription></UPnPError></detail></s:Fault>`
  })
  const run = ({ service, action, values }: Call): { status: number; body: string } => {
    const port = values.NewExternalPort ?? ''
    if (action === 'AddPortMapping') {
      if (taken.includes(Number(port))) return refuse(718, 'ConflictInMappingEntry')
      if (isPermanentOnly && values.NewLeaseDuration !== '0') return refuse(725, 'OnlyPermanentLeasesSupported')
      mappings.set(port, `${values.NewInternalClient}:${values.NewInternalPort} ${values.NewProtocol}`)
    } else if (action === 'DeletePortMapping') {
      if (values.NewProtocol !== 'TCP' || !mappings.delete(port)) return refuse(714, 'NoSuchEntryInArray')
    } else if (action !== 'GetExternalIPAddress') return refuse(401, 'Invalid Action')
    const address = action === 'GetExternalIPAddress' ? services[service] : undefined
    const value = address === undefined ? '' : `<NewExternalIPAddress>${address}</NewExternalIPAddress>`
    return { status: 200, body: `<u:${action}Response xmlns:u="${service}">${value}</u:${action}Response>` }
  }
  const http = createServer(async (request, response) => {
    response.setHeader('Content-Type', 'text/xml')
    if (request.method === 'GET') {
      response.end(description ?? describeRouter())
      return
    }
    let text = ''
    for await (const chunk of request) text += chunk
    const [service = '', action = ''] = String(request.headers.soapaction).replaceAll('"', '').split('#')
    const values = Object.fromEntries([...text.matchAll(/<(New\w+)>([^<]*)</g)].map(([, name, value]) => [name, value]))
    const call = { service, action, values }
    calls.push(call)
    const { status, body } = request.url === `/control?of=${service}&now` ? run(call) : refuse(401, 'Invalid Action')
    response.writeHead(status)
    const soap = 'http://schemas.xmlsoap.org/soap/envelope/'
    response.end(`<?xml version="1.0"?><s:Envelope xmlns:s="${soap}"><s:Body>${body}</s:Body></s:Envelope>`)
  })
  await new Promise<void>((resolve) => http.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void http.close())
  const origin = `http://127.0.0.1:${(http.address() as AddressInfo).port}`
  const describeRouter = (): string => {
    const listed = Object.keys(services).map(
      (type) =>
        `<service><serviceType>${type}</serviceType>\n <controlURL>/control?of=${type}&amp;now</controlURL></service>`
    )
    const router = typeOf('device', `InternetGatewayDevice:${version}`)
    const other = `<service><serviceType>${typeOf('service', 'Layer3Forwarding:1')}</serviceType><controlURL>/l3</controlURL></service>`
    return `<?xml version="1.0"?><root xmlns="urn:schemas-upnp-org:device-1-0"><URLBase>${origin}</URLBase><device><deviceType>${router}</deviceType><serviceList>${other}</serviceList><deviceList><device><serviceList>${listed.join('')}</serviceList></device></deviceList></device></root>`
  }
  const answers = [
    'HELLO * HTTP/1.1\r\n\r\n',
    `NOTIFY * HTTP/1.1\r\nLOCATION: ${origin}/\r\nNT: upnp:rootdevice\r\nNTS: ssdp:update\r\n\r\n`,
    `HTTP/1.1 200 OK\r\nST: ${typeOf('device', `InternetGatewayDevice:${version}`)}\r\nLOCATION: nowhere\r\n\r\n`,
    `HTTP/1.1 200 OK\r\nST: ${typeOf('device', `InternetGatewayDevice:${version}`)}\r\nLOCATION: ${origin}/\r\n\r\n`
  ]
  const group = await startGroup((question, socket, from) => {
    // An old one answers those alone who ask for its kind.
    if (!question.includes(`\r\nST: ${typeOf('device', `InternetGatewayDevice:${version}`)}\r\n`)) return
    for (const answer of answers) socket.send(answer, from.port, from.address)
  })
  return { calls, mappings, ssdp: group, location: new URL(`${origin}/`) }
}

async function startGroup(
  onQuestion: (question: string, socket: ReturnType<typeof createSocket>, from: RemoteInfo) => void
) {
  const socket = createSocket('udp4')
  socket.on('message', (message, from) => onQuestion(message.toString(), socket, from))
  await new Promise<void>((resolve) => socket.bind(0, '127.0.0.1', resolve))
  onTestFinished(() => void socket.close())
  return { address: '127.0.0.1', port: socket.address().port }
}

/** A port that refuses NAT-PMP. */
async function startWithoutPmp(): Promise<{ gateway: string; port: number }> {
  const { port } = await startGroup((question, socket, from) => {
    socket.send(Buffer.from([0, 128 + question.charCodeAt(1), 0, 5]), from.port, from.address)
  })
  return { gateway: '127.0.0.1', port }
}

const signal = new AbortController().signal

describe('UPnP', { timeout: 30_000 }, () => {
  it.each<[string, RouterKind]>([
    ['version 1', { version: 1, services: { [IP_1]: '203.0.113.7' } }],
    ['version 1 on a line with PPP', { version: 1, services: { [IP_1]: '0.0.0.0', [PPP_1]: '203.0.113.7' } }],
    ['version 2', { version: 2, services: { [IP_2]: '203.0.113.7' } }],
    ['version 1 that forwards for ever', { version: 1, services: { [IP_1]: '203.0.113.7' }, isPermanentOnly: true }]
  ])('has a router of %s forward the port, and takes it back at the end', async (_, kind) => {
    const router = await startRouter(kind)
    // The router is to be searched on the network card that leads to the gateway, which is loopback here.
    const parts = fakeParts<PortMapperParts>(
      { listen: { host: '0.0.0.0', wsPort: null, tcpPort: null } },
      {
        endpoint: { listenPorts: () => [{ port: 22860, suffix: '/ws' }] },
        pmp: await startWithoutPmp(),
        ssdp: router.ssdp
      }
    )
    const mapper = new PortMapper(parts)
    mapper.check()
    await until('the mapping', () => mapper.mappings.length === 1 || mapper.error !== null)
    expect(mapper.error).toBeNull()
    expect(mapper.addresses()).toEqual(['/ip4/203.0.113.7/tcp/22860/ws'])
    expect([...router.mappings]).toEqual([['22860', '127.0.0.1:22860 TCP']])
    await mapper.stop()
    expect(router.mappings.size).toBe(0)
  })

  it('takes another port outside where that one is taken, keeps to it, and takes that one back', async () => {
    const router = await startRouter({ version: 1, services: { [IP_1]: '203.0.113.7' }, taken: [22860] })
    const opened = await UpnpRouter.open(router.location, '127.0.0.1', signal)
    const port = await opened.map(22860, 3600, 'test', signal)
    expect(port).not.toBe(22860)
    expect(await opened.map(22860, 3600, 'test', signal)).toBe(port)
    expect([...router.mappings]).toEqual([[String(port), '127.0.0.1:22860 TCP']])
    await opened.stop(signal)
    expect(router.mappings.size).toBe(0)
    expect(router.calls.filter(({ action }) => action === 'DeletePortMapping')).toHaveLength(1)
  })

  it('says what the router has against it', async () => {
    const full = await startRouter({
      version: 1,
      services: { [IP_1]: '203.0.113.7' },
      taken: Array.from({ length: 65_536 }, (_, port) => port)
    })
    const opened = await UpnpRouter.open(full.location, '127.0.0.1', signal)
    await expect(opened.map(22860, 3600, 'test', signal)).rejects.toThrow(
      'the router refuses: ConflictInMappingEntry (718)'
    )
    const offline = await startRouter({ version: 1, services: { [IP_1]: '0.0.0.0' } })
    await expect(UpnpRouter.open(offline.location, '127.0.0.1', signal)).rejects.toThrow('no external address')
  })

  it.each([
    ['no XML', 'nonsense'],
    ['tags without an end', '<service><serviceType'.repeat(10_000)],
    ['more than any router has to say', ' '.repeat(300_000)],
    [
      'another machine',
      `<serviceType>${IP_1}</serviceType><controlURL>http://localhost:PORT/</controlURL><controlURL>file:///etc</controlURL>`
    ]
  ])('gets along with a description that is %s', async (_, template) => {
    const description = template.replace('PORT', String(await openDeadPort()))
    const router = await startRouter({ version: 1, services: {}, description })
    await expect(UpnpRouter.open(router.location, '127.0.0.1', signal)).rejects.toThrow(/forwards no ports|too large/)
    expect(router.calls).toEqual([])
  })

  it('hears of no router from another machine', async () => {
    const port = await openDeadPort()
    const st = typeOf('device', 'InternetGatewayDevice:1')
    const group = await startGroup((_, socket, from) => {
      // Only the second answer names the address of its sender.
      for (const host of ['localhost', '127.0.0.1']) {
        socket.send(
          `HTTP/1.1 200 OK\r\nST: ${st}\r\nLOCATION: http://${host}:${port}/\r\n\r\n`,
          from.port,
          from.address
        )
      }
    })
    expect((await findRouter('127.0.0.1', signal, group)).hostname).toBe('127.0.0.1')
  })
})
