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
import { encodeResponse, HEAD_LENGTH, type Header, type HttpResponse, LOCAL } from './message.ts'
import { ownResponse } from './responses.ts'

/** The rest of the node's limit is for the responses that stand in. */
const ROOM_SHARE = 3 / 4
const NO_ROOM = 'the pages of this ledger are too large together: ask again'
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
  send(message: Buffer, { status, body }: HttpResponse): Buffer {
    const fits = this.#bytes + message.length <= ROOM_SHARE * limits.outputBytes
    const page = fits ? message : ownResponse(503, NO_ROOM, ['retry-after', '1'], [HEAD_LENGTH, `${body.length}`])
    this.#bytes += page.length
    writeFileSync(TO_NODE, Buffer.concat([Buffer.from(`local - ${page.length}\n`), page]))
    const headers: Header[] = [
      [LOCAL, `${this.#count++}`],
      ['hp-server-start', this.#startedIn]
    ]
    // Nodes limit what strangers' refused requests add to the history, so a refusal must show.
    return encodeResponse({
      status: status < 400 || OF_TAGS.includes(status) ? 200 : status,
      headers,
      body: Buffer.of()
    })
  }
}
