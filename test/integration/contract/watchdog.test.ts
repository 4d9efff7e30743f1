import { spawn } from 'node:child_process'
import { expect, it, vi } from 'vitest'
import { DEFAULT_LIMITS } from '../../../src/contract/index.ts'
import type { Processes } from '../../../src/contract/process/process-group.ts'
import { listDescendants, readUsage, sumUsage } from '../../../src/contract/process/process-tree.ts'
import { Watchdog } from '../../../src/contract/process/watchdog.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'
import { withoutDescriptors } from '../../helpers/no-descriptors.ts'
import { onCleanup } from '../../unit/contract/helpers.ts'

it('the watchdog keeps running when a poll fails', async () => {
  const measure = () => sumUsage([])
  const check = vi.fn(() => 'disk limit')
  check.mockImplementationOnce(() => {
    throw new Error('EIO')
  })
  const reason = await new Promise((resolve) => {
    new Watchdog({ processes: { measure } as unknown as Processes, limits: DEFAULT_LIMITS, check, onLimit: resolve })
  })
  expect(reason).toBe('disk limit')
})

it('processes are seen by a node that has no descriptor left', NEEDS_LINUX, () => {
  const child = spawn('sleep', ['60'])
  onCleanup(() => void child.kill())
  // The first read reserves the spare descriptor.
  readUsage(process.pid)
  const [pids, usage] = withoutDescriptors(() => [listDescendants(process.pid, 100), readUsage(child.pid as number)])
  expect(pids).toContain(child.pid)
  expect(usage?.parent).toBe(process.pid)
})
