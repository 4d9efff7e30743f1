/**
 * A proxy finds a node by its port, and after an edit of hp.cfg that port may belong to a node of another network. So
 * the site that `service install` writes names its service in each request, and every other node refuses the request.
 */
import type { IncomingMessage } from 'node:http'

export const SERVICE_HEADER = 'HP-Service'
export const MISDIRECTED =
  'the proxy has sent this request to the wrong node: its operator must repeat `hp-p2p service install`'

/** @param service the name of this node's service, if it is one */
export function isMisdirected({ headers }: IncomingMessage, service: string | undefined): boolean {
  const meant = headers[SERVICE_HEADER.toLowerCase()]
  return meant !== undefined && meant !== service
}
