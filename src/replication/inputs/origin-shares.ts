import { DEFAULT_PENDING_LIMITS } from '../../mempool/limits.js'

interface Load {
  batches: number
  bytes: number
}

/** Batches leave a quarter of the node's queue to other inputs. */
const ROOM: Load = { batches: 0.75 * DEFAULT_PENDING_LIMITS.inputs, bytes: 0.75 * DEFAULT_PENDING_LIMITS.bytes }
const NO_LOAD: Load = { batches: 0, bytes: 0 }

/**
 * Divides the queue space for batches among origins (client addresses or IPv6 networks). A limit per user would not do,
 * because keys cost nothing. An origin may hold only as much as is still free. One origin alone thus gets half of the
 * space, and n busy origins settle at leaving 1 / (n + 1) of it free.
 */
export class OriginShares {
  readonly #room: Load
  readonly #loads = new Map<string, Load>()
  #all = NO_LOAD

  constructor(room = ROOM) {
    this.#room = room
  }

  hasRoom(origin: string, bytes: number): boolean {
    const own = this.#loads.get(origin) ?? NO_LOAD
    const room = this.#room
    const all = this.#all
    return own.batches < room.batches - all.batches && own.bytes + bytes <= room.bytes - all.bytes
  }

  count(origin: string, bytes: number, sign: 1 | -1): void {
    const add = (load: Load): Load => ({ batches: load.batches + sign, bytes: load.bytes + sign * bytes })
    const own = add(this.#loads.get(origin) ?? NO_LOAD)
    if (own.batches === 0) this.#loads.delete(origin)
    else this.#loads.set(origin, own)
    this.#all = add(this.#all)
  }
}
