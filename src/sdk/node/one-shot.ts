/**
 * The `fdlist` interface, in which the node starts a new process for each ledger or read. Standard input lists the
 * descriptors: a pair for each user, and the pair `npl` for the party line. protocols/contract.md has the format.
 */
import type { Socket } from 'node:net'
import { fs, loadBuiltin } from './builtins.ts'
import { type Contract, Execution, type Facts } from './execution.ts'
import { EVENTS } from './outputs.ts'
import type { Line, Listener } from './party.ts'
import { watchLeftovers } from './unfinished.ts'

export interface FdList extends Facts {
  events?: number
  npl?: [number, number]
  user: Record<string, [number, number]>
}

class DescriptorLine implements Line {
  readonly #fds: [number, number]
  #socket: Socket | undefined

  constructor(fds: [number, number]) {
    this.#fds = fds
  }

  send(message: Buffer): void {
    for (;;) {
      try {
        fs.writeSync(this.#fds[1], message)
        return
      } catch (error) {
        // Where Linux would block on a full queue, macOS fails.
        if (Object(error).code !== 'ENOBUFS') throw error
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1)
      }
    }
  }

  listen(listener: Listener): void {
    let unparsed = Buffer.alloc(0)
    const take = (chunk: Buffer): void => {
      unparsed = Buffer.concat([unparsed, chunk])
      for (;;) {
        const [head, length, node = ''] =
          /^Length: (\d+)\nPubkey: (\w+)\n\n/.exec(unparsed.toString('latin1', 0, 128)) ?? []
        if (head === undefined || unparsed.length < head.length + Number(length)) return
        listener(node, unparsed.subarray(head.length, head.length + Number(length)))
        unparsed = unparsed.subarray(head.length + Number(length))
      }
    }
    // Each wait has its own timer. The socket is unreferenced, so that a handler that can never finish is detected.
    this.#socket = new (loadBuiltin('node:net').Socket)({ fd: this.#fds[0], writable: false })
      .on('data', take)
      .on('error', () => {})
      .unref()
  }

  close(): void {
    this.#socket?.destroy()
  }
}

export async function serveOnce(list: FdList, contract: Contract): Promise<void> {
  const fdsOf = (user: string) => list.user[user] as [number, number]
  const line = list.readonly || list.npl === undefined ? null : new DescriptorLine(list.npl)
  const inputOf = (user: string): string => fs.readFileSync(fdsOf(user)[0], 'latin1')
  const outputs = await new Execution({ facts: list, users: Object.keys(list.user), inputOf, line }, contract).run()
  line?.close()
  for (const [user, data] of outputs) {
    fs.writeFileSync(user === EVENTS ? (list.events as number) : fdsOf(user)[1], data, 'latin1')
  }
  watchLeftovers()
}
