/** Users who call over HTTP, for both systems. Each has an address and a connection of its own. */
import { Agent, type IncomingHttpHeaders, type OutgoingHttpHeaders, request } from 'node:http'
import { connectInTurn, localAddressOf, type Site, type User, userOf } from './cluster.ts'

export interface Reply {
  status: number
  headers: IncomingHttpHeaders
  text: string
}

/** Sends a POST, or a GET if there is no body. */
export type Call = (path: string, body?: string, headers?: OutgoingHttpHeaders) => Promise<Reply>

export interface HttpCrowd {
  urlOf(user: number): string
  /** A GET of this path opens the connection, so that no turn pays for that. */
  cheapPath: string
  /** Sends one input, and rejects unless it was executed. */
  ask(call: Call, user: number): Promise<unknown>
}

export function connectHttpUsers(site: Site, count: number, { urlOf, cheapPath, ask }: HttpCrowd): Promise<User[]> {
  return connectInTurn(count, async (index) => {
    const { hostname: host, port } = new URL(urlOf(index))
    const agent = new Agent({ keepAlive: true, localAddress: localAddressOf(index) })
    const call: Call = (path, body, headers = {}) =>
      new Promise((resolve, reject) => {
        const method = body === undefined ? 'GET' : 'POST'
        const sent = request({ host, port, agent, method, path, headers }, (response) => {
          let text = ''
          response.on('data', (chunk: Buffer) => {
            text += chunk.toString()
          })
          response.on('end', () => resolve({ status: response.statusCode ?? 0, headers: response.headers, text }))
          response.on('error', reject)
        })
        sent.on('error', reject).end(body)
      })
    await call(cheapPath)
    return userOf(
      () => ask(call, index),
      () => agent.destroy(),
      site
    )
  })
}
