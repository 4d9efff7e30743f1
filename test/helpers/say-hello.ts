import { randomBytes } from 'node:crypto'
import type { Stream } from '@libp2p/interface'
import type { PublicKey } from '../../src/base/model/index.ts'
import { WIRE } from '../../src/base/model/wire.ts'
import type { NetworkOptions } from '../../src/network/index.ts'
import { exchangeHello } from '../../src/network/peers/hello.ts'
import type { HelloInfo } from '../../src/network/types.ts'
import { Deadline } from '../../src/network/wire/deadline.ts'

const TIMEOUT_MS = 10_000

/** Says hello on a new stream as `self` would, without a node. Throws an error with the reason of a refusal. */
export async function sayHello(
  stream: Stream,
  self: { networkId: string; publicKey: PublicKey; description: ReturnType<NetworkOptions['node']['describe']> },
  target: PublicKey,
  more: Partial<HelloInfo> = {},
  /** The code of the verdict that accepts the target. */
  code = 'ok'
): Promise<void> {
  const { networkId, publicKey, description } = self
  const own = () => ({
    ...description,
    protocolVersion: WIRE.newest,
    agent: 'attacker',
    networkId,
    publicKey,
    addresses: [],
    timeMs: Date.now(),
    instance: randomBytes(16).toString('hex'),
    alone: true,
    relay: false,
    observed: '',
    ...more
  })
  const accept = () => ({ accepted: true, code, reason: '' })
  const deadline = new Deadline(TIMEOUT_MS)
  try {
    const { received } = await exchangeHello(stream, true, own, target, accept, deadline)
    if (!received.accepted) throw new Error(received.reason)
    await stream.close()
  } finally {
    deadline.clear()
  }
}
