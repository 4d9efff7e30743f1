import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import type { Vote } from '../../src/sdk/node/agreement.ts'
import { expectGuideSigned, type GuideDocument, writeGuideMultisig } from '../helpers/multisig.ts'

const { startNetwork }: typeof import('../../src/sdk/testing.ts') = await import(
  join(PACKAGE_DIR, 'dist/sdk/testing.js')
)

async function start(validators: number, serving?: string) {
  const network = await startNetwork(join(await writeGuideMultisig(serving), 'bin/contract.mjs'), { validators })
  const log = vi.spyOn(console, 'error').mockImplementation(() => {})
  onTestFinished(() => log.mockRestore())
  return {
    ada: network.user('ada'),
    keys: network.validators.map(({ key }) => key),
    change: (index: number, fault: object) => Object.assign(network.validators[index] as object, fault),
    logged: () => log.mock.calls.join('\n')
  }
}

/** Serves each request with this expression. */
const startWith = (call: string) => start(4, `serve(async ({ text }, { party, node, unl }) => ${call})`)

describe("the guide's multisig", () => {
  it.each([1, 4, 7])('has the signatures of all %i validators', async (validators) => {
    const { ada, keys } = await start(validators)
    const document = await ada.request<GuideDocument>('pay 10 € to Ada')
    expect(document.text).toBe('pay 10 € to Ada')
    expectGuideSigned(document, keys)
  })

  it('works with a validator down, and refuses without a quorum', async () => {
    const { ada, keys, change } = await start(4)
    change(0, { isDown: true })
    expectGuideSigned(await ada.request('pay'), keys.slice(1))
    change(1, { isDown: true })
    await expect(ada.request('pay')).rejects.toThrow('the validators agreed on no set of values')
  })

  it('leaves out a false signature, and a value that makes its check throw', async () => {
    const { ada, keys, change } = await start(4)
    for (const spoil of [(json: string) => json.replace(/\w{128}/, '0'.repeat(128)), () => 'null']) {
      change(0, { lie: (vote: Vote) => (vote[0] === 'value' ? vote.with(2, spoil(`${vote[2]}`)) : vote) })
      expectGuideSigned(await ada.request('pay'), keys.slice(1))
    }
  })

  it('is complete on a node to which a signer has sent nothing', async () => {
    const { ada, keys, change } = await start(4)
    change(0, { lie: (vote: Vote, to: number) => (to === 1 ? undefined : vote) })
    expectGuideSigned(await ada.request('pay'), keys)
  })
})

describe('party.collect', () => {
  it('takes the largest value, although quoting doubles it, and refuses a larger one', async () => {
    const { ada } = await startWith('Object.values(await party.collect(text)).map((each) => each.length)')
    expect(await ada.request('"'.repeat(31_999))).toEqual(Array(4).fill(31_999))
    await expect(ada.request('é'.repeat(32_000))).rejects.toThrow('has more than 64000 bytes of JSON')
  })

  it('keeps values exact, beside other calls', async () => {
    const { ada } = await startWith(`{
      const [big, none] = await Promise.all([party.collect(2n ** 70n + 1n), party.collect(null), party.median(1)])
      return [String(big[unl[3]]), Object.values(none)]
    }`)
    expect(await ada.request('go')).toEqual([`${2n ** 70n + 1n}`, [null, null, null, null]])
  })

  it('leaves the same record on all nodes of a call that a failed request has left behind, and shows no event', async () => {
    const network = await startNetwork(
      join(
        await writeGuideMultisig(`serve(async (_, { party, node, unl }) => {
          const left = party.collect(1)
          await (node === unl[0] ? left : party.receive(0))
          throw new Error()
        })`),
        'bin/contract.mjs'
      )
    )
    const log = vi.spyOn(console, 'error').mockImplementation(() => {})
    onTestFinished(() => log.mockRestore())
    await expect(network.user('ada').request('go')).rejects.toThrow('the contract failed')
    expect(network.events).toEqual([])
  })

  it.each([
    ['a median', 'party.median(1)'],
    ['a refused call', 'party.collect(1, { accept: () => false }).catch(() => {})']
  ])('waits for a slow validator that has missed %s', async (_, first) => {
    const { ada, keys } = await startWith(`{
      if (node === unl[0]) await party.receive(300)
      await ${first}
      return party.collect(1)
    }`)
    expect(Object.keys(await ada.request('go'))).toEqual(keys)
  })

  it('gives the result to a node whose own value is rejected, and logs why', async () => {
    const { ada, keys, logged } = await startWith(
      'party.collect(node === unl[0] ? null : { node }, { accept: (value, from) => value.node === from })'
    )
    expect(Object.keys(await ada.request('go'))).toEqual(keys.slice(1))
    expect(logged()).toMatch(/^party.collect leaves out this node's own value: accept threw TypeError.*$/)
  })

  it.each([
    ['{ accept: async () => { throw new Error() } }', 'cannot be async'],
    ['() => false', 'takes its options as'],
    ['5000', 'takes its options as']
  ])('fails the request for the options %s', async (options, reason) => {
    const { ada, logged } = await startWith(`party.collect(1, ${options})`)
    await expect(ada.request('go')).rejects.toThrow('the contract failed')
    expect(logged()).toContain(reason)
  })
})
