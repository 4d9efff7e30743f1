import { existsSync } from 'node:fs'
import { symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { EMPTY_OUTPUTS_ROOT, encodeOutputList } from '../../../../src/base/codec/index.ts'
import { blake3Hex } from '../../../../src/base/crypto/index.ts'
import type { Ledger } from '../../../../src/base/model/index.ts'
import { findUncommittedRun } from '../../../../src/engine/replication/execution/resume.ts'
import { migrateLastRun } from '../../../../src/engine/replication/migrate-last-run.ts'
import { decodeExecutionRecord, encodeExecutionRecord } from '../../../../src/storage/ledger/execution-record.ts'
import { ATTEMPTS_MAX, LedgerStoreError, verifyChain } from '../../../../src/storage/ledger/index.ts'
import { KEYS } from '../../../../src/storage/ledger/keys.ts'
import { NEEDS_LINUX } from '../../../helpers/needs.ts'
import { asideIn, listSetAside } from '../../../helpers/set-aside.ts'
import { AFTER, openStore, outputsOf, resultOf, textsOf, USER } from '../../../unit/engine/replication/execution-rig.ts'
import { GENESIS } from '../../../unit/storage/ledger/chain.ts'

const OTHER = '03'.repeat(32)

/** A store whose last ledger is executed, and the state that the execution has left. */
async function executed() {
  const rig = await openStore()
  const ledger = await rig.close()
  await rig.ledgers.executions.finish(ledger, resultOf('mine'), outputsOf('mine'))
  return { rig, ledger, state: stateAfter(ledger) }
}

function stateAfter({ header }: Ledger) {
  const examine = async (): Promise<string | null> => AFTER
  const [preserve, noteLostCommits] = [vi.fn(async () => {}), async () => {}]
  return { committedRoot: header.result.stateRoot, isIntact: true, examine, preserve, noteLostCommits }
}

describe('an execution record', () => {
  it('reads back whole, and not at all with a flipped bit or a missing end', () => {
    for (const rest of [
      { result: null, told: null },
      { result: null, told: [] },
      { result: resultOf('a'), told: [USER, OTHER] },
      { result: { ...resultOf('a'), report: { fits: 65_536 } }, told: [USER] }
    ]) {
      const record = { ledgerHash: OTHER, attempts: 2, ...rest }
      const bytes = encodeExecutionRecord(record)
      expect(decodeExecutionRecord(bytes)).toEqual(record)
      for (const [at, byte] of bytes.entries()) {
        expect(decodeExecutionRecord(bytes.with(at, byte ^ 4))).toBeNull()
        expect(decodeExecutionRecord(bytes.subarray(0, at))).toBeNull()
      }
    }
  })

  it('belongs to its ledger alone, and is pruned with it', async () => {
    const { rig, ledger } = await executed()
    expect((await rig.ledgers.executions.get(1, OTHER)).result).toBeNull()
    for (let count = 0; count < 70; count++) await rig.close()
    await rig.restart()
    expect((await rig.ledgers.executions.get(1, ledger.hash)).result).toEqual(resultOf('mine'))
    await rig.ledgers.prune(3)
    expect((await rig.ledgers.executions.get(1, ledger.hash)).result).toBeNull()
  })
})

describe('the batch that appends a ledger', () => {
  it('carries the last answer and the first attempt, which cost no write of their own', async () => {
    const { rig, ledger } = await executed()
    const batch = vi.spyOn(ClassicLevel.prototype, 'batch')
    onTestFinished(() => batch.mockRestore())
    await rig.ledgers.executions.answerOnce(ledger, () => [USER])
    const next = await rig.close()
    expect(await rig.ledgers.executions.begin(next)).toBe(true)
    expect(batch).toHaveBeenCalledOnce()
    await rig.restart()
    expect((await rig.ledgers.executions.get(1, ledger.hash)).told).toEqual([USER])
    expect((await rig.ledgers.executions.get(2, next.hash)).attempts).toBe(1)
  })

  it('counts no attempt that an orderly stop prevents, and none for the ledgers behind it', async () => {
    const { rig } = await executed()
    const waiting = [await rig.close(), await rig.close()]
    await rig.restart()
    for (const { header, hash } of waiting)
      expect((await rig.ledgers.executions.get(header.seq, hash)).attempts).toBe(0)
  })
})

describe('the outputs of an execution', () => {
  it('are given out once a ledger agrees on them', async () => {
    const { rig } = await executed()
    expect(await rig.ledgers.getOutputs(1)).toBeNull()
    await rig.close(resultOf('mine'))
    expect(textsOf(await rig.ledgers.getOutputs(1))).toEqual(['mine'])
  })

  it.each([false, true])('go with the ledger that agrees on others, restart in between: %s', async (restarts) => {
    for (const agreed of [resultOf('theirs'), { status: 'void' as const }]) {
      const { rig } = await executed()
      if (restarts) await rig.restart()
      await rig.close(agreed)
      expect(await rig.ledgers.hasOutputs(1)).toBe(false)
    }
  })

  it('never replace the agreed ones', async () => {
    const { rig, ledger } = await executed()
    await rig.close(resultOf('mine'))
    await rig.ledgers.executions.finish(ledger, resultOf('again'), outputsOf('again'))
    expect(textsOf(await rig.ledgers.getOutputs(1))).toEqual(['mine'])
    expect((await verifyChain(rig.ledgers)).problem).toBeNull()
  })
})

describe('executions that end their node', () => {
  it('begin a few times and no more, whatever else is executed between', async () => {
    const { rig, ledger: earlier } = await executed()
    const deadly = await rig.close()
    for (let count = 0; count < ATTEMPTS_MAX + 2; count++) {
      await rig.restart()
      expect(await rig.ledgers.executions.begin(earlier)).toBe(true)
      await rig.ledgers.executions.finish(earlier, resultOf('mine'), outputsOf('mine'))
      expect(await rig.ledgers.executions.begin(deadly)).toBe(count < ATTEMPTS_MAX)
    }
    await rig.restart((level) => level.put(String(KEYS.execution(2)), Buffer.from('damaged')))
    expect(await rig.ledgers.executions.begin(deadly)).toBe(true)
  })

  it('are not those during which the node was asked to stop', async () => {
    const { rig, ledger } = await executed()
    const { executions } = rig.ledgers
    await executions.begin(ledger)
    for (let count = 0; count < 2 * ATTEMPTS_MAX; count++) {
      expect(await executions.begin(ledger)).toBe(true)
      await executions.withdraw(ledger)
    }
    expect((await executions.get(1, ledger.hash)).attempts).toBe(1)
  })
})

describe('the last execution before a restart', () => {
  it('is found with its outputs until the chain has left it behind', async () => {
    const { rig, ledger, state } = await executed()
    for (let count = 0; count < 2; count++) {
      await rig.restart()
      const found = await findUncommittedRun(rig.ledgers, state)
      expect(found).toMatchObject({ ledger: { hash: ledger.hash }, result: resultOf('mine') })
      expect(textsOf(found?.outputs)).toEqual(['mine'])
      await rig.close(resultOf('mine'))
    }
    expect(await findUncommittedRun(rig.ledgers, state)).toBeNull()
  })

  it('is found without its outputs if the next ledger has agreed on its state alone', async () => {
    const { rig, state } = await executed()
    await rig.close({ status: 'state-only', stateRoot: AFTER, outputsRoot: EMPTY_OUTPUTS_ROOT })
    expect(await findUncommittedRun(rig.ledgers, state)).toBeNull()
    const config = { ...GENESIS.config, interface: 'hotpocket' as const }
    vi.spyOn(rig.ledgers, 'getGenesis').mockReturnValue({ ...GENESIS, config })
    expect(await findUncommittedRun(rig.ledgers, state)).toMatchObject({ outputs: [], lacksOutputs: true })
  })

  it('has its state made durable, in case that only the state directory holds it', async () => {
    const { rig, state } = await executed()
    await findUncommittedRun(rig.ledgers, state)
    expect(state.preserve).toHaveBeenCalledOnce()
  })

  it('is found only while its state is there and uncommitted, also beside a damaged snapshot', async () => {
    const { rig, state } = await executed()
    const find = (change: Partial<typeof state>) => findUncommittedRun(rig.ledgers, { ...state, ...change })
    expect(await find({ examine: async () => OTHER })).toBeNull()
    expect(await find({ examine: async () => null })).toBeNull()
    expect(await find({ committedRoot: AFTER })).toBeNull()
    expect(await find({ committedRoot: OTHER, isIntact: false })).not.toBeNull()
    expect(await find({ committedRoot: OTHER, isIntact: false, examine: async () => OTHER })).toBeNull()
  })

  it.each([KEYS.execution(1), KEYS.outputs(1)].map(String))('is repeated when %s is damaged', async (key) => {
    const { rig, state } = await executed()
    await rig.restart((level) => level.put(key, Buffer.from(encodeOutputList(outputsOf('mind')))))
    expect(await findUncommittedRun(rig.ledgers, state)).toBeNull()
  })

  it('is repeated when its ledger is damaged, unless no other validator could repair that', async () => {
    const { rig, state } = await executed()
    vi.spyOn(rig.ledgers, 'get').mockRejectedValue(new LedgerStoreError('damaged', 'a bit of it flipped'))
    expect(await findUncommittedRun(rig.ledgers, state)).toBeNull()
    vi.spyOn(rig.ledgers, 'configAt').mockResolvedValue({ ...GENESIS.config, unl: [USER] })
    expect(await findUncommittedRun(rig.ledgers, state)).toMatchObject({ result: resultOf('mine') })
  })
})

it(
  'hist/last-run of format 1 becomes a record unless it is torn or unreadable, and is removed',
  NEEDS_LINUX,
  async () => {
    const rig = await openStore()
    const ledger = await rig.close()
    const path = join(rig.dir, 'last-run')
    const list = encodeOutputList(outputsOf('mine'))
    const roots = Buffer.from(`${ledger.hash} ${AFTER} `)
    const head = `${blake3Hex(Buffer.concat([roots, list]))} ${String(list.length).padStart(10, '0')}\n`
    const whole = Buffer.concat([roots, Buffer.from(head), list])
    const migrate = async () => {
      await migrateLastRun(path, rig.ledgers, asideIn(rig.dir))
      expect(existsSync(path)).toBe(false)
      return await findUncommittedRun(rig.ledgers, stateAfter(ledger))
    }
    for (const length of [0, 100, -3]) {
      await writeFile(path, whole.subarray(0, length))
      expect(await migrate()).toBeNull()
    }
    // Reading the first byte of this file gives EIO.
    await symlink('/proc/self/mem', path)
    expect(await migrate()).toBeNull()
    expect(listSetAside(rig.dir)).toEqual(['last-run-1', 'last-run-2', 'last-run-3', 'last-run-4'])
    await writeFile(path, Buffer.concat([whole, Buffer.from('the end of a longer note')]))
    expect(textsOf((await migrate())?.outputs)).toEqual(['mine'])
    expect(await migrate()).not.toBeNull()
  }
)
