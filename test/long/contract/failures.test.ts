import { describe, expect, it } from 'vitest'
import { checkOneChain } from '../../helpers/chain.ts'
import { Cluster } from '../../helpers/cluster.ts'

describe('a contract that goes wrong', () => {
  it('has no effect for that ledger: users are told and the chain goes on', async () => {
    const cluster = await Cluster.start({
      contract: 'obedient.sh',
      config: { roundtime: 1000, exectimeout: 3000, useroutputbytes: 1024 * 1024, outputbytes: 2 * 1024 * 1024 }
    })
    const user = await cluster.connect(0)
    const other = await cluster.connect(2, { as: user })
    expect(await user.ask('note first\n')).toBe('noted first\n')
    const cases = [
      { word: 'pid', notice: 'ledger_void', reason: /did not agree/ },
      { word: 'crash', notice: 'execution_failed', reason: /SIGSEGV|signal/ },
      { word: 'exit', notice: 'execution_failed', reason: /3/ },
      { word: 'hang', notice: 'execution_failed', reason: /3000 ms|time/ },
      { word: 'flood', notice: 'execution_failed', reason: /output|bytes/ },
      { word: 'device', notice: 'execution_failed', reason: /pipe/ }
    ]
    for (const [index, { word, notice, reason }] of cases.entries()) {
      const seen = user.notices.length
      user.send(`${word}\n`)
      await cluster.waitUntil(`a word about ${word}`, () => user.notices.length > seen && other.notices.length > seen)
      for (const { notices } of [user, other]) {
        expect(notices[seen]).toMatchObject({ notice, seq: expect.any(Number), reason: expect.stringMatching(reason) })
      }
      expect(await user.ask(`note after ${word}\n`)).toBe(`noted after ${word}\n`)
      expect(user.notices).toHaveLength(index + 1)
    }
    expect(await user.ask('count\n')).toBe(`${cases.length + 1} notes\n`)
    await cluster.waitUntilSettled()
    await cluster.waitUntilReady()
    await cluster.stopAll()
    const chain = await checkOneChain(cluster.nodes)
    expect(chain.state.get('notes')).toBe(['first', ...cases.map(({ word }) => `after ${word}`), ''].join('\n'))
    expect([...chain.state.keys()]).toEqual(['notes'])
  })
})
