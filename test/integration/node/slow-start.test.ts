/** A restarted node that has missed nothing gets no ledger that would show it to be behind. It is still not synced. */

import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { pino } from 'pino'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { createContractDir, loadConfig } from '../../../src/config/index.ts'
import { Executor } from '../../../src/engine/replication/execution/executor.ts'
import { LedgerRuns } from '../../../src/engine/replication/execution/ledger-runs.ts'
import { openNode } from '../../../src/node/node.ts'
import { NATIVE_PLATFORM } from '../../../src/node/platform.ts'
import { TRUE } from '../../helpers/needs.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { quickDir } from '../../helpers/quick-dir.ts'
import { waitUntil } from '../../helpers/wait.ts'

afterEach(() => void vi.restoreAllMocks())

/** Makes a method wait for `until` before it does its work. */
function hold<Name extends string>(
  prototype: Record<Name, (...args: never[]) => unknown>,
  name: Name,
  until: Promise<void>
) {
  const original = prototype[name]
  vi.spyOn(prototype as Record<string, typeof original>, name as string).mockImplementation(async function (
    this: unknown,
    ...args: never[]
  ) {
    await until
    return await original.apply(this, args)
  } as never)
}

const STAGES = {
  'examines its state': (until: Promise<void>) => hold(Executor.prototype, 'start', until),
  'executes its last ledger': (until: Promise<void>) => hold(LedgerRuns.prototype, 'execute', until)
}

it.each(Object.entries(STAGES))('a node is starting for as long as it %s', async (_, delay) => {
  const parent = await mkdtemp(join(quickDir(), 'hp-start-'))
  const dir = join(parent, 'node')
  const extra = { ip: '127.0.0.1', upnp: 'off', mdns: false, sandbox: 'off', roundtime: 45_000 }
  await createContractDir(dir, { binary: TRUE, peerport: await findFreePort(), pubport: await findFreePort(), extra })
  let release = () => {}
  delay(new Promise((resolve) => (release = resolve)))
  const node = await openNode(await loadConfig(dir), pino({ level: 'silent' }), NATIVE_PLATFORM)
  onTestFinished(async () => {
    release()
    await node.lifecycle.stop()
    await rm(parent, { recursive: true, force: true })
  })
  const readSync = async () => node.admin.status().sync

  await waitUntil('the usual time of a start has passed', () => node.engine.status.silenceMs > 3500)
  expect(await readSync()).not.toBe('synced')
  release()
  await waitUntil('the node is synced', async () => (await readSync()) === 'synced')
})
