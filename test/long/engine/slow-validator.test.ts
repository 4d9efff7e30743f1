import { readFile, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { checkOneChain, inputsOf } from '../../helpers/chain.ts'
import { Cluster } from '../../helpers/cluster.ts'

it('serves the users of a validator that ledgers leave out, each input once, and takes that validator back', async () => {
  const cluster = await Cluster.start({ contract: 'echo.sh' })
  const [near, far] = [await cluster.connect(0), await cluster.connect(3)]
  const program = join(cluster.node(3).dir, 'bin', 'echo.sh')
  const original = await readFile(program, 'utf8')
  const install = async (text: string): Promise<void> => {
    await writeFile(`${program}.new`, text, { mode: 0o755 })
    await rename(`${program}.new`, program)
  }
  const hasProposals = async (count: number): Promise<boolean> => {
    expect(await near.ask('near\n')).toBe('near\n')
    return (await adminRequest(cluster.node(0).dir, '/v1/ledgers/latest')).proposals.length === count
  }

  await install(original.replace('input=\n', 'sleep 0.7\ninput=\n'))
  await cluster.waitUntil('a ledger without it', () => hasProposals(3))
  const texts = ['one\n', 'two\n', 'three\n', 'four\n']
  for (const text of texts) {
    const [answer] = await Promise.all([far.ask(text), near.ask('near\n')])
    expect(answer).toBe(text)
  }

  await install(original)
  await cluster.waitUntil('a ledger with it', () => hasProposals(4))
  expect(await far.ask('five\n')).toBe('five\n')
  await cluster.waitUntilSettled()
  await cluster.stopAll()
  const own = inputsOf(await checkOneChain(cluster.nodes)).filter(({ user }) => user === far.key)
  expect(own.map(({ text }) => text)).toEqual([...texts, 'five\n'])
})
