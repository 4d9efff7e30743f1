import { expect, it, onTestFinished, vi } from 'vitest'
import { findChange, findRead } from '../../../../src/operator/web-console/operations.js'
import { sendApproval } from '../../../../src/operator/web-console/page/settings.js'
import type { ConsoleSource } from '../../../../src/operator/web-console/types.js'

const LOSS = 'history may be lost'

it.each([
  { notes: [LOSS], isConfirmed: false, approvals: 0 },
  { notes: [LOSS], isConfirmed: true, approvals: 1 },
  { notes: [], isConfirmed: false, approvals: 1 }
])('the page asks before a removal that may lose history: %j', async ({ notes, isConfirmed, approvals }) => {
  const approve = vi.fn(async () => ({ outcome: 'in-force', change: null, notes }))
  const source = { admin: { approve, previewRemoval: async () => ({ notes }) } } as unknown as ConsoleSource
  const confirm = vi.fn((_question: string) => isConfirmed)
  onTestFinished(() => void vi.unstubAllGlobals())
  vi.stubGlobal('confirm', confirm)
  vi.stubGlobal('sessionStorage', { getItem: () => null })
  vi.stubGlobal('fetch', async (url: string, { body, signal }: { body?: string; signal: AbortSignal }) => {
    const path = url.slice('api'.length)
    return Response.json(await (body ? findChange(path)?.(source, JSON.parse(body), signal) : findRead(path)?.(source)))
  })
  await sendApproval({ kind: 'remove-validator', key: 'ab'.repeat(32) })
  expect(confirm.mock.calls).toEqual(notes.map((note) => [expect.stringContaining(note)]))
  expect(approve).toHaveBeenCalledTimes(approvals)
})
