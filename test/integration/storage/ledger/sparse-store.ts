import { outputsRootOf } from '../../../../src/base/codec/index.ts'
import type { Certificate, Ledger } from '../../../../src/base/model/index.ts'
import { openStore, outputsOf, USER } from '../../../unit/engine/replication/execution-rig.ts'
import { certify, input, makeLedger, ZERO } from '../../../unit/storage/ledger/chain.ts'

/** A chain in which only the `busy` ledgers have an input and an output. Returns a function that makes a store of it. */
export function sparseChain(length: number, busy: number[]) {
  const chain: [Ledger, Certificate][] = []
  for (let seq = 1; seq <= length; seq++) {
    const ledger = makeLedger(chain.at(-1)?.[0] ?? ZERO, {
      ...(busy.includes(seq) && { users: [USER], inputs: [input(USER, `ask ${seq}`)] }),
      ...(busy.includes(seq - 1) && { result: { outputsRoot: outputsRootOf(outputsOf(`${seq - 1}`)) } })
    })
    chain.push([ledger, certify(ledger)])
  }
  return async (withOutputs = busy, { isNew = false } = {}) => {
    const rig = await openStore()
    // A node notes this at each start.
    if (isNew) await rig.ledgers.older.noteSetting('full')
    for (const closed of chain) await rig.ledgers.append(...closed, { sync: false })
    for (const seq of withOutputs) await rig.ledgers.putOutputs(seq, outputsOf(`${seq}`))
    return rig
  }
}
