/**
 * Sends the response to a deferred read to this node alone, and leaves a short answer in the ledger. A page may differ
 * between nodes, as one that lists a Go map does.
 *
 * Invariant: the agreed answer depends on nothing in the page, not even on its size or its tag.
 */
import { writeFileSync } from 'node:fs'
import { limits } from '../../sdk/node/api.ts'
import { running } from '../../sdk/node/ledger-secrets.ts'
import { TO_NODE } from '../undo-request.ts'
import type { Miss, Received } from './exchange.ts'
import { headerOf } from './headers.ts'
import { digestOfPage, encodeResponse, type HttpRequest, LOCAL, PAGE_DIGEST } from './message.ts'
import { ownResponse, toMessage } from './responses.ts'

/** The rest of the node's limit is for the responses that stand in. */
const ROOM_SHARE = 3 / 4
const NO_ROOM = 'the pages of this ledger are too large together: ask again'
const TOO_LARGE =
  'the response has more than 6 MiB, which needs a server for reads, and that one lacks your session or answers otherwise. Let the server keep its sessions in the state'
/** A conditional request gets these if its tag does not fit. */
const OF_TAGS = [412, 416]

export class LocalPages {
  #count = 0
  #bytes = 0
  #startedIn = ''

  noteStart(): void {
    this.#startedIn = running.facts?.lcl.slice(0, 16) ?? ''
  }

  endLedger(): void {
    this.#count = this.#bytes = 0
  }

  /** Returns the answer. It names the server's start, so that a node whose server lacks the others' memory is outvoted. */
  send(response: Received, request: HttpRequest): Buffer | Miss {
    const { status, headers, body, isCut } = response
    const standIn = (status: number, text: string, length: number | string | undefined) =>
      ownResponse(status, text, [PAGE_DIGEST, digestOfPage(response, length)])
    let page = isCut ? standIn(502, TOO_LARGE, headerOf(headers, 'content-length')) : toMessage(response, request)
    if (typeof page === 'string') return page
    if (!isCut && this.#bytes + page.length > ROOM_SHARE * limits.outputBytes) page = standIn(503, NO_ROOM, body.length)
    this.#bytes += page.length
    writeFileSync(TO_NODE, Buffer.concat([Buffer.from(`local - ${page.length}\n`), page]))
    return encodeResponse({
      // Nodes limit what strangers' refused requests add to the history, so a refusal must show.
      status: status < 400 || OF_TAGS.includes(status) ? 200 : status,
      headers: [
        [LOCAL, `${this.#count++}`],
        ['hp-server-start', this.#startedIn]
      ],
      body: Buffer.of()
    })
  }
}
