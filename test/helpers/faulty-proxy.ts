/**
 * A proxy before a real node that cuts, stalls, lies and lags. A fault is named once, and the proxy commits it in
 * whichever protocol the client speaks, WebSocket or HTTP. It spells its lies with the node's own encoders.
 */
import { once } from 'node:events'
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { createInterface } from 'node:readline'
import { buffer } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import { WebSocket, WebSocketServer } from 'ws'
import { encodeReport, REPORT } from '../../src/base/codec/transfers.ts'
import { errorOfRefusal } from '../../src/users/events/by-http.ts'
import type { Refusal } from '../../src/users/events/types.ts'
import { errorOfOutcome, errorOfRead } from '../../src/users/http/api/outcomes.ts'
import type { HttpError } from '../../src/users/http/errors.ts'
import { ReadError, type ReadErrorCode } from '../../src/users/reads/types.ts'
import type { Answered, Outcome } from '../../src/users/requests/types.ts'
import { encodeNotice } from '../../src/users/websocket/protocol.ts'
import { encodeReadRefusal, HEAD_BYTES } from '../../src/users/websocket/reads.ts'
import { onCleanup } from './cleanup.ts'

export interface StreamMessage {
  type: string
  value?: unknown
  [key: string]: unknown
}

export interface Faults {
  /** The proxy answers everything itself, with this status and a page. */
  status?: number
  /** It serves the node only below this path, and only to this `user:password`. */
  prefix?: string
  login?: string
  /** All that the node sends comes this much later. */
  lagMs?: number
  /** A read on a WebSocket reaches the node this much later. */
  readLagMs?: number
  /** What becomes of a request or a read. With `report`, the proxy keeps saying that it is still arriving. */
  call?: 'cut' | 'stall' | 'report' | 'cut the answer' | 'stall the answer'
  /** The proxy gives these in the node's place. */
  outcome?: Exclude<Outcome, Answered>
  readError?: ReadErrorCode
  subscribeError?: Refusal
  /** Reads are marked as those of a node that is cut off. */
  ageMs?: number
  /** Replaces a text in all that the node sends by another of the same length. */
  forge?: [string, string]
  /** Gives what the subscriber gets for an event. After `cut` or `stall`, nothing more comes. */
  event?(event: StreamMessage): (StreamMessage | 'cut' | 'stall')[]
}

export interface FaultyProxy {
  port: number
  url: string
  /** How many requests, reads and subscriptions have come. */
  calls: number
}

const REPORT_EVERY_MS = 200
const CALL = { request: 1, subscribe: 2 }
const REPLY = { refusal: 1, part: 2 }

export async function openFaultyProxy(nodePort: number, faults: Faults = {}): Promise<FaultyProxy> {
  const proxy = { port: 0, url: '', calls: 0 }
  const relay = new Relay(nodePort, faults, proxy)
  const sockets = new Set<Socket>()
  const upgrades = new WebSocketServer({ noServer: true })
  const server = createServer(
    (asked, response) => void relay.serveHttp(asked, response).catch(() => response.destroy())
  )
  server.on('connection', (socket) => sockets.add(socket.on('error', () => {})))
  server.on('upgrade', (asked, socket, head) => {
    const status = relay.refusalOf(asked)
    if (status !== null) socket.end(`HTTP/1.1 ${status} No\r\nContent-Type: text/html\r\nContent-Length: 0\r\n\r\n`)
    else upgrades.handleUpgrade(asked, socket, head, (user) => relay.serveSocket(user))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onCleanup(async () => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  proxy.port = (server.address() as AddressInfo).port
  proxy.url = `ws://127.0.0.1:${proxy.port}`
  return proxy
}

class Relay {
  private readonly nodePort: number
  private readonly faults: Faults
  private readonly proxy: FaultyProxy

  constructor(nodePort: number, faults: Faults, proxy: FaultyProxy) {
    this.nodePort = nodePort
    this.faults = faults
    this.proxy = proxy
  }

  refusalOf({ url = '', headers }: IncomingMessage): number | null {
    const { status, prefix = '', login } = this.faults
    if (status !== undefined) return status
    if (login !== undefined && headers.authorization !== `Basic ${Buffer.from(login).toString('base64')}`) return 401
    return url.startsWith(prefix) ? null : 404
  }

  async serveHttp(asked: IncomingMessage, response: ServerResponse): Promise<void> {
    const { prefix = '', call, ageMs, lagMs = 0 } = this.faults
    const status = this.refusalOf(asked)
    if (status !== null) return void response.writeHead(status, { 'Content-Type': 'text/html' }).end('<p>No')
    const path = (asked.url ?? '').slice(prefix.length)
    const route = /^\/v1\/(request|read|events)/.exec(path)?.[1]
    const body = await buffer(asked)
    if (route !== undefined) this.proxy.calls++
    const lie = this.#httpLie(route)
    if (lie !== undefined) {
      const { code, details, message } = lie
      response.writeHead(lie.status, { 'Content-Type': 'application/json', ...details.headers })
      return void response.end(JSON.stringify({ error: code, effect: details.effect ?? 'refused', reason: message }))
    }
    const fault = route === 'request' || route === 'read' ? call : undefined
    if (fault === 'cut') return void response.destroy()
    if (fault === 'report') repeatUntilClosed(response, () => response.writeContinue())
    if (fault === 'stall' || fault === 'report') return
    const { method, headers } = asked
    const passed = request({ host: '127.0.0.1', port: this.nodePort, path, method, headers, agent: false }).end(body)
    response.on('close', () => passed.on('error', () => {}).destroy())
    const [reply] = (await once(passed, 'response')) as [IncomingMessage]
    if (fault === 'cut the answer') return void response.destroy()
    if (fault === 'stall the answer') return
    await delay(lagMs)
    response.writeHead(reply.statusCode ?? 502, { ...reply.headers, ...(ageMs && { 'HP-Cut-Off': ageMs / 1000 }) })
    if (route !== 'events' || reply.statusCode !== 200) return void response.end(this.#forge(await buffer(reply)))
    const edit = this.#editor(
      (json) => response.write(`data: ${json}\n\n`),
      // Node.js 26 holds back this turn's writes, and an earlier end would drop them.
      () => setImmediate(() => response.socket?.end())
    )
    createInterface({ input: reply })
      .on('error', () => {})
      .on('line', (line) => line.startsWith('data:') && edit(line.slice('data:'.length)))
  }

  serveSocket(user: WebSocket): void {
    const { call, ageMs, lagMs, readLagMs } = this.faults
    const node = new WebSocket(`ws://127.0.0.1:${this.nodePort}`)
    const send = (data: Uint8Array, binary = true) =>
      void (lagMs ? setTimeout(() => user.send(data, { binary }), lagMs) : user.send(data, { binary }))
    let tags: { readTag: string; callTag: string } | undefined
    /** The open calls, by their tag and id. */
    const open = new Map<string, { route: string; edit(json: string): void }>()
    node.on('error', () => {}).on('close', () => user.close())
    user.on('error', () => {}).on('close', () => node.terminate())

    user.on('message', (data: Buffer, binary) => {
      tags ??= JSON.parse(data.toString()) as { readTag: string; callTag: string }
      const route = routeOf(data, tags)
      if (route === undefined) return node.send(data, { binary })
      this.proxy.calls++
      const head = data.subarray(0, HEAD_BYTES)
      const lie = this.#socketLie(route, head)
      if (lie !== undefined) return send(lie)
      const fault = route === 'events' ? undefined : call
      const report = encodeReport(Buffer.from(tags.callTag, 'hex'), REPORT.receiving, 2 ** 24)
      if (fault === 'cut') return user.terminate()
      if (fault === 'report') repeatUntilClosed(user, () => send(report))
      if (fault === 'stall' || fault === 'report') return
      const write = (json: string) => send(Buffer.concat([head, Uint8Array.of(REPLY.part), Buffer.from(`${json}\n`)]))
      open.set(head.toString('hex'), { route, edit: this.#editor(write, () => user.close(1011)) })
      if (route === 'read' && readLagMs !== undefined) setTimeout(() => node.send(data, { binary }), readLagMs)
      else node.send(data, { binary })
    })

    node.on('message', (data: Buffer, binary) => {
      const { route, edit } = open.get(data.toString('hex', 0, HEAD_BYTES)) ?? {}
      if (route === 'events' && data[HEAD_BYTES] === REPLY.part)
        return data
          .toString('utf8', HEAD_BYTES + 1)
          .match(/.+/g)
          ?.forEach((json) => void edit?.(json))
      const fault = route === 'request' || route === 'read' ? call : undefined
      if (fault === 'cut the answer') return user.terminate()
      if (fault === 'stall the answer') return
      if (route === 'read' && ageMs !== undefined) {
        const mark = { notice: 'cut_off', read: data.readUInt32BE(HEAD_BYTES - 4), seq: 1, ageMs, reason: 'no peers' }
        send(encodeNotice(mark), false)
      }
      send(this.#forge(data), binary)
    })
  }

  #httpLie(route: string | undefined): HttpError | undefined {
    const { outcome, readError, subscribeError } = this.faults
    if (route === 'request') return outcome && errorOfOutcome(outcome, 'send it again')
    if (route === 'read') return readError && errorOfRead(new ReadError(readError, 'why'))
    return route === 'events' ? subscribeError && errorOfRefusal(subscribeError) : undefined
  }

  #socketLie(route: string, head: Buffer): Buffer | undefined {
    const { outcome, readError, subscribeError } = this.faults
    if (route === 'read') return readError && encodeReadRefusal(head, readError, 'why')
    const refusal = route === 'request' ? outcome : subscribeError
    return refusal && Buffer.concat([head, Uint8Array.of(REPLY.refusal), Buffer.from(JSON.stringify(refusal))])
  }

  #forge(bytes: Buffer): Buffer {
    const { forge } = this.faults
    return forge === undefined ? bytes : Buffer.from(bytes.toString('latin1').replaceAll(...forge), 'latin1')
  }

  /** Returns the function that takes each message of one subscription. */
  #editor(write: (json: string) => void, cut: () => void): (json: string) => void {
    let isOver = false
    return (json) => {
      if (isOver) return
      const message = JSON.parse(json) as StreamMessage
      for (const step of (message.type === 'event' && this.faults.event?.(message)) || [message]) {
        isOver ||= typeof step === 'string'
        if (step === 'cut') cut()
        else if (!isOver) write(JSON.stringify(step))
      }
    }
  }
}

/** Names a WebSocket message by the HTTP route that does the same. */
function routeOf(message: Buffer, { readTag, callTag }: { readTag: string; callTag: string }): string | undefined {
  const tag = message.toString('hex', 0, HEAD_BYTES - 4)
  // The highest id stands for a position.
  if (tag === readTag) return message.readUInt32BE(HEAD_BYTES - 4) === 0xffffffff ? undefined : 'read'
  if (tag !== callTag) return undefined
  return { [CALL.request]: 'request', [CALL.subscribe]: 'events' }[message[HEAD_BYTES] ?? 0]
}

function repeatUntilClosed(connection: NodeJS.EventEmitter, act: () => void): void {
  const timer = setInterval(act, REPORT_EVERY_MS)
  connection.on('close', () => clearInterval(timer))
}
