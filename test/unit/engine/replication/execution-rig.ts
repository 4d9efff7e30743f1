import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { onTestFinished } from 'vitest'
import { outputsRootOf } from '../../../../src/base/codec/index.ts'
import type { AgreedResult, Ledger, UserOutput } from '../../../../src/base/model/index.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { certify, GENESIS, input, log, makeLedger, ZERO } from '../../storage/ledger/chain.ts'

export const USER = 'ab'.repeat(32)
export const AFTER = '02'.repeat(32)
export const outputsOf = (text: string): UserOutput[] => [{ user: USER, content: Buffer.from(text) }]
export const textsOf = (outputs: UserOutput[] | null | undefined) =>
  outputs?.map(({ content }) => Buffer.from(content).toString())
export const resultOf = (text: string) => ({
  status: 'ok' as const,
  stateRoot: AFTER,
  outputsRoot: outputsRootOf(outputsOf(text))
})

/** A real ledger store in a directory that goes with the test. */
export async function openStore() {
  const dir = await mkdtemp(join(tmpdir(), 'hp-executions-'))
  const path = join(dir, 'ledgers')
  const rig = {
    dir,
    ledgers: await LedgerStore.open(path, { log }),
    /** Closes the next ledger, which has an input and agrees on `result`. */
    async close(result: Partial<AgreedResult> = {}): Promise<Ledger> {
      const { seq } = rig.ledgers.tip()
      const ledger = makeLedger((await rig.ledgers.link(seq)) ?? ZERO, {
        users: [USER],
        inputs: [input(USER, `${seq}`)],
        result
      })
      await rig.ledgers.append(ledger, certify(ledger), { sync: false })
      return ledger
    },
    async restart(damage?: (level: ClassicLevel<string, Buffer>) => Promise<void>): Promise<void> {
      await rig.ledgers.close()
      if (damage !== undefined) {
        const level = new ClassicLevel<string, Buffer>(path, { valueEncoding: 'buffer' })
        await damage(level)
        await level.close()
      }
      rig.ledgers = await LedgerStore.open(path, { log })
    }
  }
  onTestFinished(async () => {
    await rig.ledgers.close()
    await rm(dir, { recursive: true, force: true })
  })
  await rig.ledgers.putGenesis(GENESIS)
  return rig
}
