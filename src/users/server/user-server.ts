/**
 * The server that users connect to, and the root of this folder. It listens on `pubport` and optionally on `hpport`,
 * authenticates each WebSocket by a signed challenge, passes inputs to the node, and delivers outputs and notices.
 *
 * Everything that the wire protocols have in common is here: connection limits, rate limits, backpressure, the memory
 * limit, and the table of connected users. A `UserProtocol` only parses and encodes messages. Plain HTTP requests go to
 * `HttpFront`, under the same limits.
 */

import { isUtf8 } from 'node:buffer'
import { randomBytes } from 'node:crypto'
import type { AddressInfo, Socket } from 'node:net'
import type { Logger } from 'pino'
import { challengeOf, NONCE_BYTES, verifyUserProof } from '../../base/codec/user-proof.ts'
import type { ProposalUser, PublicKey, UserProof } from '../../base/model/index.ts'
import { PROXIED_HOST } from '../../base/util/own-service.ts'
import { openFilesMax } from '../../base/util/rates/open-files.ts'
import { checkUserLimits, fitToOpenFiles, lacksConnections, type UserLimits } from '../../config/user-limits.ts'
import { HttpFront } from '../http/front.ts'
import { Origins } from '../http/origins.ts'
import { prototypeProtocol } from '../websocket/protocol.ts'
import { UserAdmission } from './admission.ts'
import { CloseCode } from './close-codes.ts'
import { Connection, limitHandshakeBytes } from './connection.ts'
import { InputPacer } from './input-pacer.ts'
import { Listener } from './listener.ts'
import { Port, type TlsFiles } from './port.ts'
import { ReadBatching } from './read-batching.ts'
import { UserTable } from './session-table.ts'
import type { UserServerOptions, UserServerStatus } from './types.ts'
import type { InputAdmission, InputHandler, ProtocolSession, UserNotice, UserProtocol } from './user-protocol.ts'
import type { UserWebSocket } from './web-socket.ts'

interface Session {
  connection: Connection
  protocol: ProtocolSession
  handshakeBytes: number
}

/** Serves users on one or two ports, each with its wire protocol. */
export class UserServer {
  readonly #options: UserServerOptions
  readonly #limits: UserLimits
  readonly #protocol: UserProtocol
  readonly #log: Logger
  readonly #now: () => number
  readonly #port: Port | null
  readonly #hotPocketPort: Port | undefined
  readonly #ports: Port[]
  readonly #listener: Listener
  readonly #http: HttpFront | undefined
  readonly #table = new UserTable<Session>()
  readonly #admission: UserAdmission
  readonly #pacer: InputPacer
  /** Users whose connections are paused by backpressure. */
  readonly #held = new Set<PublicKey>()
  readonly #readBatching = new ReadBatching()
  readonly #closedByCode: Record<string, number> = {}
  /** The notice that each new connection receives. */
  #lasting: UserNotice | null = null
  #bufferedBytes = 0
  #isRelieving = false
  #counts = { inputsTaken: 0, inputsRefused: 0, outputsSent: 0 }
  #stopping: Promise<void> | null = null

  constructor(options: UserServerOptions) {
    this.#options = options
    this.#limits = fitToOpenFiles(checkUserLimits(options.limits), openFilesMax())
    this.#protocol = options.protocol ?? prototypeProtocol
    this.#log = options.log
    this.#now = options.now ?? Date.now
    this.#admission = new UserAdmission(this.#limits)
    this.#pacer = new InputPacer(this.#limits, this.#log, this.#now)
    const { host, port, tls, hotPocket, isProxied } = options
    const plainHost = isProxied ? PROXIED_HOST : host
    const { handshakeMs } = this.#limits
    this.#port = port === null ? null : new Port({ key: 'pubport', host: plainHost, port, tls }, handshakeMs)
    this.#hotPocketPort =
      hotPocket && new Port({ ...hotPocket, key: 'hpport', host, allowsPlain: !isProxied }, handshakeMs)
    this.#ports = [this.#port ?? [], this.#hotPocketPort ?? []].flat()
    const protocolOf = (at: Port) =>
      at === this.#port || hotPocket === undefined ? this.#protocol : hotPocket.protocol
    const origins = new Origins(options)
    const common = { limits: this.#limits, origins, serviceName: options.serviceName, log: this.#log, now: this.#now }
    this.#http =
      options.http &&
      new HttpFront({
        ...common,
        service: options.http,
        rates: { pacer: this.#pacer, arrive: (address) => this.#listener.arrive(address) },
        webSockets: () => this.#admission.active.size,
        buffered: (change) => this.#addBuffered(change)
      })
    this.#listener = new Listener({
      ...common,
      ports: this.#ports,
      proxies: options.proxies,
      http: this.#http && this.#port ? { port: this.#port, front: this.#http } : undefined,
      onSocket: (at, ...upgraded) => this.#open(protocolOf(at), ...upgraded),
      isFlooded: () => this.#admission.isFlooded,
      isBusy: options.isBusy ?? (() => false)
    })
  }

  /** Listens; rejects with a ListenError that says what to do. */
  async start(): Promise<void> {
    if (this.#stopping !== null) throw new Error('a user server that was stopped cannot be started again')
    await this.#listener.start()
    const { connections } = this.#limits
    if (lacksConnections(connections, this.#options.limits.connections)) {
      this.#log.warn(
        `this process may have ${openFilesMax()} files open: users get ${connections} connections, not ${this.#options.limits.connections}; raise the limit before the start (ulimit -n, LimitNOFILE=)`
      )
    }
    for (const port of this.#ports) this.#log.info({ address: port.url() }, 'Listening for users.')
  }

  endKeepAlive(): void {
    this.#http?.endKeepAlive()
  }

  /** Frees the ports. The connected users stay. */
  stopAccepting(): void {
    this.#listener.stopAccepting()
  }

  /** Closes every connection with 1001, waits for them, frees the port. May be called more than once. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop()
    return this.#stopping
  }

  /** Serves new connections with another certificate. If it is unusable, this throws and the old certificate stays. */
  useCertificate(tls: TlsFiles): void {
    for (const port of this.#ports) port.useCertificate(tls)
  }

  get certificate(): TlsFiles['cert'] | undefined {
    return this.#port?.certificate ?? this.#hotPocketPort?.certificate
  }

  address(): AddressInfo | null {
    return this.#port?.address() ?? null
  }

  /** Every connected user once, ascending by key, each with a proof; the same array until a change. */
  users(): ProposalUser[] {
    return this.#table.list()
  }

  /** Like `users`, without those who only subscribe to events. */
  listeners(): ProposalUser[] {
    return this.#table.listeners()
  }

  /** Sends an output to each connection of the user; returns to how many. */
  deliver(user: PublicKey, output: Uint8Array): number {
    const isText = isUtf8(output)
    let sent = 0
    for (const session of this.#table.sessionsOf(user)) if (session.protocol.sendOutput(output, isText)) sent += 1
    this.#counts.outputsSent += sent
    return sent
  }

  /** Sends a notice to each connection of the user; returns to how many. */
  notify(user: PublicKey, notice: UserNotice): number {
    let sent = 0
    for (const session of this.#table.sessionsOf(user)) if (session.protocol.sendNotice(notice)) sent += 1
    return sent
  }

  /**
   * Sends a notice to all users.
   *
   * @param isLasting users who connect later get the notice too, until the next announcement
   */
  announce(notice: UserNotice, isLasting: boolean): void {
    this.#lasting = isLasting ? notice : null
    for (const { key } of this.#table.list()) this.notify(key, notice)
  }

  /** Resumes reading after a ledger, except from the users whose queues are still too long. */
  readOn(isRelieved: (user: PublicKey) => boolean): void {
    this.#readBatching.ledgerClosed()
    for (const user of this.#held) {
      if (!isRelieved(user)) continue
      this.#held.delete(user)
      for (const { connection } of this.#table.sessionsOf(user)) connection.release()
    }
  }

  status(): UserServerStatus {
    return {
      protocol: this.#protocol.name,
      listening: this.#ports.some((port) => port.isListening),
      address: this.#port?.url() ?? null,
      hotPocketAddress: this.#hotPocketPort?.url() ?? undefined,
      connections: this.#admission.active.size - this.#admission.pending,
      users: this.#table.users,
      heldUsers: this.#held.size,
      pendingHandshakes: this.#admission.pending,
      bufferedBytes: this.#bufferedBytes,
      ...this.#counts,
      connectionsRefused: this.#listener.refused,
      closedByCode: { ...this.#closedByCode },
      ...(this.#http && { http: this.#http.status() })
    }
  }

  async #stop(): Promise<void> {
    this.#listener.stopAccepting()
    this.#admission.startDraining()
    for (const { connection, protocol } of this.users().flatMap(({ key }) => [...this.#table.sessionsOf(key)]))
      protocol.sendNotice({ notice: 'inputs_unread', input: connection.inputs, reason: 'the node stops' })
    for (const connection of [...this.#admission.active]) this.#close(connection, CloseCode.goingAway, 'the node stops')
    // The ws library destroys sockets that are still open after `closeMs`.
    await Promise.all([this.#admission.waitUntilEmpty(), this.#http?.stop()])
    await this.#listener.stop()
    this.#log.info('Stopped serving users.')
  }

  #open(protocol: UserProtocol, ws: UserWebSocket, socket: Socket, group: string, isOneTooMany: boolean): void {
    const nonce = randomBytes(NONCE_BYTES)
    const expiryMs = Math.trunc(this.#now()) + this.#limits.handshakeMs
    const challenge = challengeOf(this.#options.networkId, this.#options.nodeKey, expiryMs, nonce)
    let stopWaiting = (): void => {}
    const connection = new Connection(ws, group, socket, this.#limits, this.#now, {
      message: (data, binary) => this.#receive(session, data, binary),
      buffered: (change) => this.#addBuffered(change),
      closing: () => {
        stopWaiting()
        this.#leave(session)
      },
      closed: () => this.#forget(connection)
    })
    const session: Session = {
      connection,
      handshakeBytes: protocol.handshakeBytes,
      protocol: protocol.open({
        challenge,
        address: group,
        recoveries: this.#options.recoveries,
        get signal() {
          return connection.signal
        },
        authenticate: (user, signature) => {
          const isKnown = this.#authenticate(session, user, { expiryMs, nonce, signature })
          if (isKnown) stopWaiting()
          return isKnown
        },
        takeInput: (content, handler = this.#options.onInput) => this.#takeInput(session, challenge, content, handler),
        count: () => this.#pacer.count(connection),
        rest: (ms) => connection.rest(ms),
        reportTransfers: (tag) => connection.reportTransfers(tag),
        hurry: () => connection.hurry(),
        setListening: (isOn) => void (this.#table.setListening(session, isOn) && this.#options.onUsersChanged?.()),
        send: (data, binary, sent) => connection.send(data, binary, sent),
        close: (code, reason) => this.#close(connection, code, reason)
      })
    }
    if (!this.#admit(connection, isOneTooMany)) return
    stopWaiting = this.#limitHandshake(session, socket)
    session.protocol.start()
  }

  /** Applies the connection limits. Returns false if the connection was refused. */
  #admit(connection: Connection, isOneTooMany: boolean): boolean {
    const refusal = this.#admission.enter(connection)
    if (this.#stopping !== null) return this.#close(connection, CloseCode.goingAway, 'the node stops')
    if (isOneTooMany) {
      const reason = 'too many new connections in a short time: try again in a few seconds'
      return this.#close(connection, CloseCode.tooManyNew, reason)
    }
    if (refusal !== null) return this.#close(connection, refusal.code, refusal.reason)
    this.#http?.makeRoom()
    const overdue = this.#admission.findOverdue()
    if (overdue !== null) {
      this.#close(overdue, CloseCode.tooManyHandshakes, 'too many unanswered challenges: try again')
    }
    return true
  }

  /** Bounds the time and the bytes until the challenge is answered. */
  #limitHandshake({ connection, handshakeBytes }: Session, socket: Socket): () => void {
    const { handshakeMs } = this.#limits
    const expire = (): void =>
      void this.#close(connection, CloseCode.handshakeTimeout, `the challenge was not answered in ${handshakeMs} ms`)
    // The timeout waits one more turn of the event loop, because a timely answer may lie unread on a busy node.
    const timer = setTimeout(() => setImmediate(expireIfPending), handshakeMs)
    const expireIfPending = (): void => {
      if (this.#admission.isPending(connection)) expire()
    }
    const stopCounting = limitHandshakeBytes(socket, handshakeBytes, () =>
      this.#close(connection, CloseCode.malformedHelo, 'too many bytes before the challenge is answered')
    )
    return () => {
      clearTimeout(timer)
      stopCounting()
    }
  }

  #receive(session: Session, data: Buffer, binary: boolean): void {
    if (session.connection.user !== null) {
      this.#pacer.raised.noteMessage(data.length)
      session.protocol.receive(data, binary)
    } else if (data.length > session.handshakeBytes) {
      const reason = `a handshake message may have at most ${session.handshakeBytes} bytes`
      this.#close(session.connection, CloseCode.malformedHelo, reason)
    } else {
      session.protocol.receiveHandshake(data, binary)
    }
  }

  #authenticate(session: Session, user: PublicKey, proof: UserProof): boolean {
    const { connection } = session
    if (!this.#admission.isPending(connection)) return false
    if (this.#now() > proof.expiryMs) {
      return this.#close(connection, CloseCode.handshakeTimeout, 'the challenge has expired: connect again')
    }
    if (!verifyUserProof(this.#options.networkId, this.#options.nodeKey, user, proof)) {
      return this.#close(
        connection,
        CloseCode.badSignature,
        'sig is not the signature of pubkey over the challenge: sign its hex text, not the decoded bytes'
      )
    }
    if (this.#table.countOf(user) >= this.#limits.connectionsPerUser) {
      const reason = `more than ${this.#limits.connectionsPerUser} connections of one user`
      return this.#close(connection, CloseCode.tooManyOfUser, reason)
    }
    this.#admission.confirm(connection)
    connection.user = user
    connection.proof = proof
    if (this.#held.has(user)) connection.hold()
    if (this.#table.add(user, session)) this.#options.onUsersChanged?.()
    session.protocol.sendNotice({ notice: 'input_rate', perBatch: true, ...this.#pacer.enter(connection, user) })
    if (this.#lasting !== null) session.protocol.sendNotice(this.#lasting)
    return true
  }

  #takeInput(session: Session, sessionId: string, content: Uint8Array, handler: InputHandler): void {
    const { connection } = session
    if (connection.user === null || connection.proof === null) return
    this.#pacer.count(connection)
    const ordinal = connection.inputs
    connection.inputs += 1
    let admission: InputAdmission
    try {
      const source = { user: connection.user, proof: connection.proof, sessionId, ordinal, address: connection.address }
      admission = handler(source, ownBytes(content))
    } catch (error) {
      this.#log.error({ err: error }, 'An input could not be handled.')
      this.#close(connection, CloseCode.internalError, `the node failed to take input ${ordinal}`)
      return
    }
    if (this.#options.isCrowded?.(connection.user) === true) this.#hold(connection.user)
    else if (this.#options.isEarly?.(connection.user) === true) this.#readBatching.add(connection, content.length)
    if (admission.taken) {
      this.#counts.inputsTaken += 1
      return
    }
    this.#counts.inputsRefused += 1
    session.protocol.sendNotice({ notice: 'input_refused', input: ordinal, reason: admission.reason })
  }

  #hold(user: PublicKey): void {
    if (this.#held.has(user)) return
    this.#held.add(user)
    for (const { connection } of this.#table.sessionsOf(user)) connection.hold()
  }

  #addBuffered(change: number): void {
    this.#bufferedBytes += change
    if (change <= 0 || this.#isRelieving || this.#bufferedBytes <= this.#limits.totalBufferedBytes) return
    // Eviction runs once per turn of the event loop, however many connections grow in that turn.
    this.#isRelieving = true
    setImmediate(() => this.#relieve())
  }

  #relieve(): void {
    this.#isRelieving = false
    const excess = this.#bufferedBytes - this.#limits.totalBufferedBytes
    for (const holder of this.#admission.findHeaviest(excess, this.#http?.exchanges ?? [])) {
      if (!(holder instanceof Connection) || holder.isClosing) holder.terminate()
      else this.#close(holder, CloseCode.outOfMemory, 'too many bytes wait for slow users of this node')
    }
  }

  /** Always returns false, which callers pass on as their refusal. */
  #close(connection: Connection, code: number, reason: string): false {
    if (connection.isClosing) return false
    connection.close(code, reason)
    this.#log.debug({ code, reason, address: connection.address, user: connection.user }, 'Closed a user connection.')
    return false
  }

  /** A closing connection no longer counts against the limits, and gets no more outputs. */
  #leave(session: Session): void {
    const { connection } = session
    if (!this.#admission.leave(connection)) return
    if (connection.user !== null && this.#table.remove(connection.user, session)) this.#options.onUsersChanged?.()
  }

  #forget(connection: Connection): void {
    if (connection.closeCode !== null) {
      this.#closedByCode[connection.closeCode] = (this.#closedByCode[connection.closeCode] ?? 0) + 1
    }
    this.#admission.forget(connection)
  }
}

/** Copies a small message. As a view, it would keep the socket's whole read buffer alive while the input waits. */
function ownBytes(content: Uint8Array): Uint8Array {
  return content.buffer.byteLength > 2 * content.length ? new Uint8Array(content) : content
}
