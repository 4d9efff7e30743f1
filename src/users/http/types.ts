/** The interfaces through which the node plugs its API routes and the program's web page into the HTTP server. */

import type { CutOff } from '../reads/types.ts'
import type { PublicConditions } from '../server/conditions.ts'
import type { HttpError } from './errors.ts'
import type { Exchange } from './exchange.ts'

/** Paths below this belong to the node, and all others to the program. */
export const API_PREFIX = '/v1/'

/** One path of the node's API. Any page that may use the node can read its answers. */
export interface HttpRoute {
  /** It begins with `API_PREFIX`. A final `{name}` stands for the rest of a path. */
  path: string
  /** GET includes HEAD. The router answers OPTIONS. */
  methods: readonly ('GET' | 'POST' | 'PUT')[]
  /** The names that the query may have. The router refuses repeated ones, and others unless they only bust caches. */
  parameters: readonly string[]
  /** The response ends when this settles. An HttpError becomes the answer. */
  handle(exchange: Exchange): Promise<void>
  /** Sends this path's errors in the place of `sendError`, also those that come before `handle`. */
  refuse?(exchange: Exchange, error: HttpError): Promise<void>
}

/** Serves paths outside the API. It returns false to leave the request to the next fallback. */
export type HttpFallback = (exchange: Exchange) => Promise<boolean>

export interface PageFile {
  bytes: number
  /** Of the content, and thus the same at every node. */
  hash: string
  /** Returns null if a deploy has replaced the file. */
  read(offset: number, length: number): Promise<Uint8Array | null>
}

export interface HttpService {
  routes: readonly HttpRoute[]
  fallbacks: readonly HttpFallback[]
  /** Checks the caller's token, and then serves the exchange. Rejects with an HttpError. */
  admit?(exchange: Exchange, serve: () => Promise<void>): Promise<void>
  findConditions?: () => PublicConditions
  findCutOff?: () => CutOff | null
}

export interface HttpStatus {
  /** Sockets that speak HTTP, idle ones included. */
  connections: number
  /** Requests that are being read, served or streamed. */
  open: number
  /** Answers since the start, by status code. */
  answeredByStatus: Record<string, number>
}
