import { expect, it, vi } from 'vitest'
import { ShownEvents } from '../../../src/cli/project/shown-events.ts'
import type { HotPocketClient } from '../../../src/client/node.ts'

it('dev shows only the topic of an event without a value', async () => {
  const subscribe = async () => [null, 0].map((value) => ({ topic: 'members', value }))
  const show = vi.fn()
  await ShownEvents.open({ subscribe } as unknown as HotPocketClient, show)
  await expect.poll(() => show.mock.calls.map(([{ text }]) => text)).toEqual(['event members', 'event members 0'])
})
