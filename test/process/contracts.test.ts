import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import type { Ledger } from '../../src/base/model/index.ts'
import { checkOneChain, isExecuted } from '../helpers/chain.ts'
import { Cluster } from '../helpers/cluster.ts'

describe('a contract that goes wrong', () => {
  it('voids every execution of a contract that is not deterministic, and the chain goes on', async () => {
    const cluster = await Cluster.start({ contract: 'nondeterministic.sh', config: { roundtime: 1000 } })
    const user = await cluster.connect(1)
    for (let round = 1; round <= 2; round++) {
      user.send('anything')
      await cluster.waitUntil('a notice', () => user.notices.length >= round)
    }
    expect(user.notices.map(({ notice }) => notice)).toEqual(['ledger_void', 'ledger_void'])
    expect(user.outputs).toEqual([])
    await cluster.stopAll()
    const chain = await checkOneChain(cluster.nodes, { isStateSettled: false })
    const [genesis] = chain.ledgers as [Ledger]
    for (const { header } of chain.ledgers.slice(2)) {
      const status = isExecuted(chain, header.seq - 1) ? 'void' : 'ok'
      expect(header.result).toMatchObject({ status, stateRoot: genesis.header.result.stateRoot })
    }
  })

  it('on one node alone is outvoted there: it takes the agreed state and outputs from the others', async () => {
    const cluster = await Cluster.create({ contract: 'obedient.sh', config: { roundtime: 1000 } })
    const odd = cluster.node(3)
    const path = join(odd.dir, 'bin', 'obedient.sh')
    const script = await readFile(path, 'utf8')
    await writeFile(
      path,
      script.replace('>> state/notes', '>> state/elsewhere').replace('echo "noted', 'echo "mistaken')
    )
    await cluster.startAll()
    const user = await cluster.connect(0)
    const served = await cluster.connect(3, { as: user })
    for (const number of [1, 2, 3]) {
      expect(await user.ask(`note number ${number}\n`)).toBe(`noted number ${number}\n`)
      await served.waitForText(`noted number ${number}\n`)
    }
    expect(served.text).toBe(user.text)
    await cluster.waitUntilSettled()
    await cluster.stopAll()
    const chain = await checkOneChain(cluster.nodes)
    expect(chain.state.get('notes')).toBe('number 1\nnumber 2\nnumber 3\n')
    expect(
      odd
        .warnings()
        .map(({ msg }) => msg)
        .join()
    ).toContain('is not the agreed one')
  })
})
