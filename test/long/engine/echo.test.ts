import { beforeAll, describe, expect, it } from 'vitest'
import { checkOneChain } from '../../helpers/chain.ts'
import { Cluster } from '../../helpers/cluster.ts'

const MIB = 1024 * 1024

/** Bytes that a wrong order, a lost or a doubled piece would show in. */
function pattern(bytes: number): { input: Buffer; output: Buffer } {
  const input = Buffer.alloc(bytes)
  for (let offset = 0; offset < bytes; offset += 16) input.write(`${offset} piece ________`, offset, 16, 'latin1')
  return { input, output: Buffer.from(input.toString('latin1').toUpperCase(), 'latin1') }
}

const cluster = await Cluster.create({ contract: 'echo', config: { pubmaxsize: 4 * MIB } })
beforeAll(() => cluster.startAll())

describe('the example echo (C) on a network of four', () => {
  it('gives every user their own outputs, on each of their connections', async () => {
    const users = await Promise.all([0, 1, 2, 3].map((index) => cluster.connect(index)))
    const [first, second] = users as [(typeof users)[0], (typeof users)[0]]
    const elsewhere = await cluster.connect(3, { as: first })
    const twice = await cluster.connect(0, { as: first })
    for (const [index, user] of users.entries()) user.send(`from user ${index}\n`)
    await Promise.all(users.map((user, index) => user.waitForText(`FROM USER ${index}\n`)))
    await Promise.all([elsewhere, twice].map((user) => user.waitForText('FROM USER 0\n')))
    elsewhere.send('sent elsewhere\n')
    await Promise.all([first, elsewhere, twice].map((user) => user.waitForText('SENT ELSEWHERE\n')))
    await second.ask('x')
    expect(second.text).toBe('FROM USER 1\nX')
    expect(first.text).toBe('FROM USER 0\nSENT ELSEWHERE\n')
  })

  it('answers, also to 1 MiB and 4 MiB', async () => {
    const user = await cluster.connect(0)
    expect(await user.ask('hello\n')).toBe('HELLO\n')
    for (const bytes of [MIB, 4 * MIB]) {
      const { input, output } = pattern(bytes)
      const before = user.outputs.length
      user.send(input)
      await cluster.waitUntil(`${bytes} bytes`, () => user.outputs.length > before)
      expect(Buffer.compare(user.outputs[before] as Uint8Array, output)).toBe(0)
    }
    expect(user.notices).toEqual([])
  })

  it('leaves one chain and no warning', async () => {
    await cluster.waitUntilSettled()
    await cluster.stopAll()
    await checkOneChain(cluster.nodes)
    for (const node of cluster.nodes) expect(node.faults()).toEqual([])
  })
})
