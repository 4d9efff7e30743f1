/**
 * A stray error does not stop a node, so consensus, the journal, the ledger store and the state must do that themselves.
 * These nodes run in the test's process, where an error that goes astray instead fails the run.
 */

import { readdirSync, readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { pino } from 'pino'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { StrayErrors } from '../../../src/base/util/stray-errors.ts'
import { createContractDir, loadConfig } from '../../../src/config/index.ts'
import { Consensus } from '../../../src/consensus/consensus.ts'
import type { Parts } from '../../../src/engine/replication/assemble.ts'
import { assemble } from '../../../src/engine/replication/assemble.ts'
import { Journal, JournalError } from '../../../src/engine/replication/driver/journal.ts'
import { Executor } from '../../../src/engine/replication/execution/executor.ts'
import { StateScrub } from '../../../src/engine/replication/execution/state-scrub.ts'
import { Scrub } from '../../../src/engine/replication/history/scrub.ts'
import { type HotPocketNode, openNode } from '../../../src/node/node.ts'
import { NATIVE_PLATFORM } from '../../../src/node/platform.ts'
import { LedgerStoreError } from '../../../src/storage/ledger/index.ts'
import { StateError } from '../../../src/storage/state/index.ts'
import { TRUE } from '../../helpers/needs.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { quickDir } from '../../helpers/quick-dir.ts'

vi.mock('../../../src/engine/replication/assemble.ts', { spy: true })

/** The engine hands out none of its parts. */
const builtParts = (): Promise<Parts> => vi.mocked(assemble).mock.results.at(-1)?.value

const log = pino({ level: 'silent' })
const PEER = '11'.repeat(32)
const FAULT = new TypeError('injected')
const fail = (): never => {
  throw FAULT
}

afterEach(() => void vi.restoreAllMocks())

async function start(strayErrors?: StrayErrors): Promise<HotPocketNode> {
  const parent = await mkdtemp(join(quickDir(), 'hp-vital-'))
  const dir = join(parent, 'node')
  const extra = { ip: '127.0.0.1', upnp: 'off', mdns: false, sandbox: 'off', roundtime: 100 }
  await createContractDir(dir, { binary: TRUE, peerport: await findFreePort(), pubport: await findFreePort(), extra })
  const node = await openNode(await loadConfig(dir), log, NATIVE_PLATFORM, strayErrors)
  onTestFinished(async () => {
    await node.lifecycle.stop()
    await rm(parent, { recursive: true, force: true })
  })
  return node
}

const FAULTS: Record<string, (node: HotPocketNode) => unknown> = {
  'the core': () => vi.spyOn(Consensus.prototype, 'step').mockImplementation(fail),
  'the journal': () => vi.spyOn(Journal.prototype, 'flush').mockRejectedValue(FAULT),
  'the ledger store': ({ ledgers }) => vi.spyOn(ledgers as Parts['ledgers'], 'appendAll').mockRejectedValue(FAULT),
  'the state': ({ state }) => vi.spyOn(state as Parts['state'], 'commit').mockRejectedValue(FAULT),
  'an early answer': () => vi.spyOn(Executor.prototype, 'resultCertain').mockImplementation(fail),
  'the queueing of a proposal': async ({ approvals }) => {
    const { driver, pool } = await builtParts()
    vi.spyOn(approvals, 'hear').mockImplementation(fail)
    vi.spyOn(pool, 'held').mockReturnValue([{ validator: PEER, seq: 1, approvals: [] }] as never)
    await driver.addDedupRecords([]).catch(() => {})
  },
  'the catch-up': async () => {
    const { catchUp, driver } = await builtParts()
    vi.spyOn(driver, 'graceMs', 'get').mockImplementation(fail)
    catchUp.hear(1_000_000, PEER)
  }
}

it.each(Object.keys(FAULTS))('an error of %s stops the node', async (part) => {
  const node = await start()
  await FAULTS[part]?.(node)
  expect((await node.lifecycle.stopped)?.message).toContain('injected')
})

it.each([Scrub, StateScrub])('an error of a scrub stops the node (%#)', async ({ prototype }) => {
  vi.spyOn(prototype, 'start').mockRejectedValue(FAULT)
  expect((await (await start()).lifecycle.stopped)?.message).toContain('injected')
})

it('an error of these parts stops the node also when their caller has dropped it', async () => {
  const strayErrors = new StrayErrors(log)
  const tolerate = vi.spyOn(strayErrors, 'tolerate')
  const { network } = await start(strayErrors)
  const policy = tolerate.mock.calls[0]?.[0]
  const vital = [new LedgerStoreError('closed', ''), new StateError('io', ''), Object.create(JournalError.prototype)]
  for (const cause of vital) expect(policy?.isFatal(new Error('dropped', { cause }))).toBe(true)
  expect(policy?.isFatal(FAULT)).toBe(false)
  const shutOut = vi.spyOn(network, 'shutOutUntrusted')
  policy?.onFlood(1)
  expect(shutOut).toHaveBeenCalledWith(1)
})

const FOLDERS = ['consensus', 'engine/replication/driver', 'storage/ledger', 'storage/state']
const STARTS_WORK = /^\s*void |\b(setTimeout|setInterval|setImmediate|queueMicrotask|nextTick)\((?!\))/gm

/** The places that start work which no caller awaits, and why no error of that work goes astray. */
const BACKGROUND_WORK: Record<string, string[]> = {
  'storage/ledger/reclaimer.ts': ['logs its error; a failed write also fails every later one'],
  'engine/replication/driver/consensus-driver.ts': ['the loop reports to `fail`', 'the same loop'],
  'engine/replication/driver/effects.ts': [
    '`push` reports to `fail`',
    'a failed fetch is repeated',
    '`save` logs its errors',
    '`review` never rejects',
    'reports to `fail`'
  ],
  'engine/replication/driver/evidence-store.ts': ['`save` logs its errors'],
  'engine/replication/driver/gossip-intake.ts': ['`take` does not reject, and `push` reports to `fail`'],
  'engine/replication/driver/postponed-gossip.ts': [
    'only checks messages, which are repeated; `push` reports to `fail`'
  ],
  'engine/replication/driver/user-proofs.ts': ['only yields', 'only yields'],
  'storage/state/copy/fetcher.ts': ['only aborts a request'],
  'storage/state/disk/write-lease.ts': ['ignores its errors; an outdated time only makes a start keep more files'],
  'storage/state/snapshot/write-back-timer.ts': ['logs its error; the next commit writes again, and fails']
}

it('these parts start no background work but that which was reviewed for stray errors', () => {
  const src = new URL('../../../src/', import.meta.url)
  const found = FOLDERS.flatMap((folder) =>
    readdirSync(new URL(folder, src), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.ts'))
      .map((name) => `${folder}/${name}`)
      .flatMap(
        (file) =>
          readFileSync(new URL(file, src), 'utf8')
            .match(STARTS_WORK)
            ?.map(() => file) ?? []
      )
  )
  const reviewed = Object.entries(BACKGROUND_WORK).flatMap(([file, reasons]) => reasons.map(() => file))
  expect(found.sort()).toEqual(reviewed.sort())
})
