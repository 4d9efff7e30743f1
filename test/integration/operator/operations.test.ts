import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isMainThread } from 'node:worker_threads'
import { expect, it } from 'vitest'
import type { NodeView } from '../../../src/operator/node-view.ts'
import { createOperations } from '../../../src/operator/operations.ts'
import { needs } from '../../helpers/needs.ts'

const NOBODY = 65_534
const canChange = process.getuid?.() === 0 && isMainThread

it(
  'a file where the user of the node may not write: says who writes it',
  needs('root, to become another user', canChange),
  async () => {
    const dir = await mkdtemp(join(tmpdir(), 'hp-operations-'))
    const ledgers = {
      pin: () => new DisposableStack(),
      tip: () => ({ seq: 1 }),
      first: () => 1,
      older: { awaited: null },
      earlier: () => [],
      rangeOf: async (): Promise<object> => ledgers
    }
    const { signal } = new AbortController()
    const { exportLedgers } = createOperations({ config: { dir }, ledgers, signal } as unknown as NodeView)
    process.seteuid?.(NOBODY)
    try {
      await expect(exportLedgers({ path: join(dir, 'file') }, signal)).rejects.toMatchObject({
        code: 'refused',
        message: expect.stringMatching(/EACCES.*; the node writes it, as user 65534: name a place where that user may/)
      })
    } finally {
      process.seteuid?.(0)
      await rm(dir, { recursive: true })
    }
  }
)
