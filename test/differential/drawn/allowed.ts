/**
 * How an adapted server may differ from the bare one. A test compares this with the table in docs/reference/adapters.md.
 * Whatever else differs is a fault, and so is any difference in the files or their times.
 */
import type { IncomingHttpHeaders } from 'node:http'

const MIB = 2 ** 20

export interface Reply {
  status: number
  headers: IncomingHttpHeaders
  body: Buffer
}

export interface Exchange {
  method: string
  /** The node tries it as a read first. */
  isRead: boolean
  /** A ledger has answered. */
  isAgreed: boolean
  /** The bare server's origin and folder. */
  origin: string
  folder: string
  /** What the bare server would answer to this method. Its files stay as they are. */
  rehearse(method: string): Promise<Reply & { writes: boolean }>
}

interface Difference {
  bare: string
  adapted: string
  /** True if this refusal is due. The bare server then never gets the request. */
  refuses?(exchange: Exchange, status: number): Promise<boolean>
  /** Turns the bare server's reply into the one that is due. */
  adapt?(reply: Reply, exchange: Exchange): Reply | Promise<Reply>
}

const withHeaders = (reply: Reply, headers: IncomingHttpHeaders): Reply => ({
  ...reply,
  headers: { ...reply.headers, ...headers }
})
const countLines = (body: Buffer): number => body.reduce((sum, byte) => sum + Number(byte === 0x0a), 0)

export const ALLOWED: Difference[] = [
  {
    bare: 'Sends more than about 6 MiB for a request that takes a ledger. Line ends and backslashes count twice.',
    adapted: 'Status 502 or 503, except for most [GETs that write nothing](#reads)',
    async refuses({ method, isRead, isAgreed, rehearse }, status) {
      if (status !== 502 && status !== 503) return false
      const { body, writes } = await rehearse(method)
      // A GET is refused by its read, which spares all nodes a restart.
      const isDue = isRead ? writes && !isAgreed : isAgreed
      return isDue && body.length + countLines(body) > 6 * MIB - 512
    }
  },
  {
    bare: 'Refuses HEAD with status 404, 405 or 501',
    adapted: 'The headers of a GET, unless that would write or needs a session',
    async adapt(reply, { method, rehearse }) {
      if (method !== 'HEAD' || ![404, 405, 501].includes(reply.status)) return reply
      const { writes, ...page } = await rehearse('GET')
      const isMissing = reply.status === 404 && [404, 405, 501].includes(page.status)
      return writes || isMissing ? reply : { ...page, body: Buffer.alloc(0) }
    }
  },
  {
    bare: 'Redirects to `http://` and its own host',
    adapted: 'A redirect to that path',
    adapt: (reply, { origin }) => withHeaders(reply, { location: reply.headers.location?.replace(origin, '') })
  },
  {
    bare: 'Shows the path of its working directory',
    adapted: '`/hp-contract/state`, on every node that has a sandbox',
    adapt(reply, { folder }) {
      // The bare server's folder has a path of the same length, so that lengths and ranges are equal.
      const [, first = 0] = /^bytes (\d+)-/.exec(reply.headers['content-range'] ?? '') ?? []
      const [from, to] = [Number(first), Number(first) + reply.body.length]
      const isPlace = reply.body.length > 0 && reply.body.equals(Buffer.from(folder).subarray(from, to))
      return isPlace ? { ...reply, body: Buffer.from(AGREED_FOLDER).subarray(from, to) } : reply
    }
  },
  {
    bare: 'Sends a body without a type',
    adapted: 'The type `application/octet-stream`',
    adapt: (reply) =>
      withHeaders(reply, {
        'content-type':
          reply.headers['content-type'] ??
          (Number(reply.headers['content-length']) > 0 ? 'application/octet-stream' : undefined)
      })
  }
]

export const AGREED_FOLDER = '/hp-contract/state'
