/** Turns an HTTP request for an adapted server into a message for its adapter. See web-adapter.ts. */

import { hash } from 'node:crypto'
import { isFromCallers } from '../../../../adapters/http/headers.ts'
import {
  encodeRequest,
  type Header,
  HttpMessageError,
  type HttpRequest,
  pairUp,
  parseRequest
} from '../../../../adapters/http/message.ts'
import type { AdapterOptions } from '../../../../adapters/options.ts'
import { orElse } from '../../../../base/util/thrown.ts'
import type { IntegrationRequests } from '../../../integrations/batches.ts'
import type { SpoolDisk } from '../../../integrations/spool.ts'
import type { HttpCalls } from '../../api/calls.ts'
import type { Credentials } from '../../api/credentials.ts'
import { parseRetryKey, type RetryKey } from '../../api/one-time.ts'
import type { ApiNode } from '../../api/types.ts'
import { isGzip } from '../../body.ts'
import { badRequest } from '../../errors.ts'
import type { Exchange } from '../../exchange.ts'
import type { SpooledResponses } from './spooled-responses.ts'
import type { WritingReads } from './writing-reads.ts'

export const NOTHING = Buffer.alloc(0)

export interface AdapterParts {
  node: ApiNode
  calls: Pick<HttpCalls, 'request' | 'requestSigned' | 'read'>
  writing: WritingReads
  integrations: Pick<IntegrationRequests, 'send'>
  /** Where a body of unknown length waits. */
  spool: SpoolDisk
  spooled: SpooledResponses
  /** What this node knows of its server for ledgers. */
  server: {
    isRunning(): boolean
    /** It may lack the memory of the other nodes' servers. */
    isAlone(): boolean
    /** Only those of the last settled ledger that has any are kept. */
    localOutputsOf(seq: number): Buffer[]
  }
  /** Returns the options of the http adapter in force, or null if the program has none. */
  findOptions(): Promise<Partial<AdapterOptions> | null>
  /** Returns the header with the stand-in for an address, if this node can give one. */
  nameCaller(address: string): Header[]
}

/** One HTTP request on its way to the adapter. */
export interface Call {
  exchange: Exchange
  options: Partial<AdapterOptions>
  credentials: Credentials | null
  /** The caller's Idempotency-Key, if the node honours it. */
  key: RetryKey | undefined
  /** The headers that say how the request has reached this node. */
  route: Header[]
}

export const asBuffer = ({ buffer, byteOffset, length }: Uint8Array): Buffer => Buffer.from(buffer, byteOffset, length)

export const targetOf = ({ path, query }: Exchange): string => (query === '' ? path : `${path}?${query}`)

export function readMessage(bytes: Uint8Array): HttpRequest {
  try {
    return parseRequest(asBuffer(bytes))
  } catch (error) {
    throw error instanceof HttpMessageError
      ? badRequest(`the adapter cannot take this request: ${error.message}`)
      : error
  }
}

/** A signature covers the unpacked bytes, as on the API's routes. */
export const unpacks = ({ options, credentials }: Call): boolean => options.verbatim === false || credentials !== null

export const bodyOf = (call: Call): Promise<Buffer> => call.exchange.body({ isVerbatim: !unpacks(call) })

/** What the adapter would drop stays out of the ledger, such as the caller's address that a proxy has added. */
export function toRequest(call: Call, method: string, body: Buffer): HttpRequest {
  const { exchange, options } = call
  const headers = pairUp(exchange.request.rawHeaders)
    .filter((header) => isFromCallers(header, options.verbatim))
    .flatMap((header) => (header[0] === 'idempotency-key' ? keyForServer(call, header) : [header]))
    .filter(([name]) => name !== 'authorization' || exchange.integration === undefined)
    .filter(([name, value]) => !unpacks(call) || !isGzip({ [name]: value }))
  return { method, target: targetOf(exchange), headers, body }
}

/** @param own the headers that the node adds */
export function toMessage(request: HttpRequest, own: Header[]): Buffer {
  const message = encodeRequest({ ...request, headers: [...request.headers, ...own] })
  readMessage(message)
  return message
}

/**
 * Returns the Idempotency-Key if the node honours it. A validator that saw a UUID in a proposal could sign another message as
 * its one-time user. So a UUID counts only with a token, or if the server takes a hash in its place.
 */
export function findRetryKey(exchange: Exchange, takesHash: boolean): RetryKey | undefined {
  const text = exchange.header('idempotency-key')
  const key = text === undefined ? undefined : orElse(() => parseRetryKey(text), undefined)
  return key?.expiryMs === null && exchange.integration === undefined && !takesHash ? undefined : key
}

/** A dated key is for the node alone. A UUID may be one that the server needs too, so its hash has the same form. */
function keyForServer({ exchange, key }: Call, [name, value]: Header): Header[] {
  if (key !== undefined && key.expiryMs !== null) return []
  if (key === undefined || exchange.integration !== undefined) return [[name, value]]
  const digits = hash('sha256', `hp-p2p/server-key/1 ${key.text}`)
  const uuid = digits.replace(/^(.{8})(.{4}).(.{3}).(.{3})(.{12}).*/, '$1-$2-4$3-8$4-$5')
  return [[name, value.startsWith('"') ? `"${uuid}"` : uuid]]
}
