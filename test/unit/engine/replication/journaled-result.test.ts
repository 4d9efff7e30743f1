import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Journal, openJournalFile } from '../../../../src/engine/replication/driver/journal.ts'
import { restoreResultFromFile } from '../../../../src/engine/replication/driver/journaled-result.ts'
import { KEYS } from '../../../../src/storage/ledger/keys.ts'
import { openStore, outputsOf, resultOf, textsOf, USER } from './execution-rig.ts'

const ATTESTATION = { attestation: Buffer.from('signs the result') }

/** A store with a ledger to execute, and the journal beside it. `batches` lists the store's writes from here on. */
async function open() {
  const rig = await openStore()
  const ledger = await rig.close()
  const path = join(rig.dir, 'journal')
  const { journal } = await Journal.open(await openJournalFile(path), ledger.header.networkId, USER)
  onTestFinished(() => journal.close())
  journal.carryResults(() => rig.ledgers.executions.unsynced)
  const batch = vi.spyOn(ClassicLevel.prototype, 'batch')
  onTestFinished(() => batch.mockRestore())
  return {
    rig,
    ledger,
    journal,
    path,
    batches: () =>
      (batch.mock.calls as unknown as [{ type: string; key: unknown }[], { sync: boolean }?][]).map(
        ([ops, options]) => ({
          puts: ops.filter(({ type }) => type === 'put').map(({ key }) => String(key)),
          sync: options?.sync
        })
      ),
    finish: (text: string) => rig.ledgers.executions.finish(ledger, resultOf(text), outputsOf(text)),
    sign: () => {
      journal.add(ATTESTATION)
      return journal.flush()
    },
    /** Restarts, and returns the recorded result with its outputs. */
    restart: async ({ losesResult = true } = {}) => {
      const lost = losesResult ? [KEYS.execution(1), KEYS.outputs(1)] : []
      await rig.restart((level) => level.batch(lost.map((key) => ({ type: 'del', key: String(key) }))))
      await restoreResultFromFile(rig.ledgers, path)
      const { result } = await rig.ledgers.executions.get(1, ledger.hash)
      return result && { result, texts: textsOf(await rig.ledgers.executions.outputs(1, result.outputsRoot)) }
    }
  }
}

describe('a small result of the last ledger', () => {
  it('costs the store no sync, and survives a power cut once it is signed', async () => {
    const { finish, sign, restart, batches } = await open()
    await finish('mine')
    await sign()
    expect(batches().map(({ sync }) => sync)).toEqual([false])
    expect(await restart()).toEqual({ result: resultOf('mine'), texts: ['mine'] })
    expect(batches().at(-1)?.sync).toBe(true)
  })

  it.each(['hpj1', 'an earlier message', 'signs the result'])(
    'outlives damage to the record with "%s"',
    async (text) => {
      const { journal, path, finish, sign, restart } = await open()
      journal.add({ attestation: Buffer.from('an earlier message') })
      await journal.flush()
      await finish('mine')
      await sign()
      journal.add({ attestation: Buffer.from('a later message') })
      await journal.flush()
      const bytes = readFileSync(path)
      writeFileSync(path, bytes.fill(0xff, bytes.indexOf(text), bytes.indexOf(text) + 1))
      expect((await restart())?.texts).toEqual(['mine'])
    }
  )

  it('stays in a journal that is compacted', async () => {
    const { journal, finish, sign, restart } = await open()
    await finish('mine')
    await sign()
    journal.replaceOnNextFlush()
    await sign()
    expect((await restart())?.texts).toEqual(['mine'])
  })

  it('comes back also if later ledgers were imported before the start', async () => {
    const { rig, finish, sign, restart } = await open()
    await finish('mine')
    await sign()
    await rig.restart()
    await rig.close(resultOf('mine'))
    expect(await restart()).toEqual({ result: resultOf('mine'), texts: ['mine'] })
  })

  it('is written again with the next ledger, and is then no longer journaled', async () => {
    const { rig, ledger, finish, batches } = await open()
    await finish('mine')
    await rig.ledgers.executions.answerOnce(ledger, () => [USER])
    await rig.close(resultOf('mine'))
    expect(batches()[1]?.puts).toEqual(expect.arrayContaining([KEYS.execution(1), KEYS.outputs(1)].map(String)))
    expect(rig.ledgers.executions.unsynced).toBeNull()
    await rig.restart()
    expect((await rig.ledgers.executions.get(1, ledger.hash)).told).toEqual([USER])
  })

  it('replaces no later result, and is given to no other ledger', async () => {
    const { rig, finish, sign, restart } = await open()
    await finish('first')
    await sign()
    await finish('second')
    expect((await restart({ losesResult: false }))?.texts).toEqual(['second'])
    const next = await rig.close(resultOf('second'))
    await restart({ losesResult: false })
    expect((await rig.ledgers.executions.get(2, next.hash)).result).toBeNull()
  })
})

it.each(['is large', 'is the second of its ledger', 'comes after the next ledger'])(
  'the store syncs a result that %s',
  async (which) => {
    const { rig, finish, batches } = await open()
    if (which.includes('second')) await finish('first')
    if (which.includes('next')) await rig.close()
    await finish(which.includes('large') ? 'x'.repeat(20_000) : 'mine')
    expect([batches().at(-1)?.sync, rig.ledgers.executions.unsynced]).toEqual([true, null])
  }
)
