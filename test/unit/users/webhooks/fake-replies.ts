import { onTestFinished, vi } from 'vitest'
import { Replies } from '../../../../src/users/webhooks/service/replies.ts'
import { DeliveryError } from '../../../../src/users/webhooks/types.ts'

/** Stands in for the network that runs the replies, until the test ends. */
export function fakeReplies() {
  const network = { isHalted: false, replies: [] as { id: string; status: number }[] }
  const { replies } = network
  vi.spyOn(Replies.prototype, 'hasReplied').mockImplementation(async ({ id }) => replies.some((each) => each.id === id))
  vi.spyOn(Replies.prototype, 'reply').mockImplementation(async (_, message) => {
    if (network.isHalted) throw new DeliveryError('reply_timeout', 'no ledger has run the reply')
    replies.push(JSON.parse(String(message).slice('reply '.length)))
    return null
  })
  onTestFinished(() => void vi.restoreAllMocks())
  return network
}
