import { expect, it, vi } from 'vitest'
import type { Parts } from '../../../../src/engine/replication/assemble.ts'
import { createEngine } from '../../../../src/engine/replication/verbs.ts'

it('stores the outputs that it fetches for a higher layer, and nothing if no peer has them', async () => {
  const outputs = [{ user: '01'.repeat(32), content: Buffer.from('answer') }]
  const putOutputs = vi.fn()
  const peers = { fetchOutputs: async (seq: number) => (seq === 5 ? outputs : null) }
  const engine = createEngine({ users: {}, peers, ledgers: { putOutputs }, log: { child() {} } } as unknown as Parts)
  const fetch = (seq: number) => engine.fetchOutputs(seq, '02'.repeat(32), new AbortController().signal)
  expect([await fetch(5), await fetch(6)]).toEqual([outputs, null])
  expect(putOutputs.mock.calls).toEqual([[5, outputs]])
})
