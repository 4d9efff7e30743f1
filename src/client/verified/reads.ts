import type { HotPocketClientError } from '../errors.ts'
import type { ConnectionReads, CutOff } from '../reads.ts'
import type { Seen } from '../seen.ts'
import type { Ending } from '../waiting.ts'
import type { Confirmer } from './confirmer.ts'

/** The reads on a connection to an untrusted node. `Reader` adds retries and failover, as it does for plain reads. */
export class VerifiedReads implements ConnectionReads {
  readonly confirmer: Confirmer
  private readonly seen: Seen
  isLeft = false
  replies = 0
  /** The node could feign a transfer. */
  readonly excusedMaxMs = 20_000

  constructor(confirmer: Confirmer, seen: Seen) {
    this.confirmer = confirmer
    this.seen = seen
  }

  async read(content: Uint8Array, ending: Ending, after = 0, mark?: (cutOff: CutOff) => void): Promise<Uint8Array> {
    const { bytes, seq, staleMs } = await this.confirmer.ask({ after: Math.max(after, this.seen.seq) }, content, ending)
    this.replies++
    this.seen.raise(seq)
    if (staleMs > 0) mark?.({ seq, ageMs: staleMs })
    return bytes
  }

  lose(error: HotPocketClientError): void {
    this.confirmer.lose(error)
  }
}
