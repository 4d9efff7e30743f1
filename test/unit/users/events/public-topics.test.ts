import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type Logger, pino } from 'pino'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { ConsensusConfig } from '../../../../src/base/model/index.ts'
import { parseContractJson } from '../../../../src/cli/project/contract-json.ts'
import type { PublicTopics } from '../../../../src/users/events/choice.ts'
import { ListedTopics } from '../../../../src/users/events/service/listed-topics.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { MemoryArchive, pass, startNode } from './rig.ts'

const [ADA, EVE] = ['a'.repeat(64), 'e'.repeat(64)]
const listOf = (...patterns: string[]): PublicTopics => ({ id: patterns.join(), patterns })

describe('in a closed network', () => {
  beforeEach(() => void vi.useFakeTimers())
  afterEach(() => void vi.useRealTimers())

  function startClosed(topics: PublicTopics | null, archive?: MemoryArchive) {
    const [list, warn] = [{ topics }, vi.fn()]
    const log = { warn } as unknown as Logger
    return { ...startNode(archive, { findPublicTopics: () => list.topics, log }), list, warn }
  }

  it('a key gets listed events and its own, and an integration also the others, live and from the store', async () => {
    const lines = `prices/gold 1\ninvoices/7 2\n~${ADA} invoices/8 3\nprices 4\norders:reread 5\n`
    const { subscribe, close } = startClosed(listOf('prices/*', '*:reread'), new MemoryArchive(['', lines]))
    const listeners = [{}, { user: EVE }, { user: ADA }, { user: EVE, isIntegration: true }].map((who) =>
      subscribe(['*'], '0', who)
    )
    const narrow = subscribe(['invoices/*', 'prices/gold'], '0', { user: EVE })
    await pass()
    close(lines)
    await pass()
    const once = [[1, 5], [1, 5], [1, 3, 5], [1, 2, 4, 5], [1]]
    expect([...listeners, narrow].map(({ story }) => story)).toEqual(once.map((each) => [...each, ...each]))
  })

  it.each([true, false])(
    'a subscriber who waits in vain gets an error only in development: %s',
    async (namesWithheld) => {
      const topics = listOf('prices/*')
      const { subscribe, close } = startNode(undefined, { findPublicTopics: () => topics, namesWithheld })
      const waiting = subscribe(['orders/*'], undefined, { user: ADA })
      const others = [
        subscribe(['*'], undefined, { user: ADA }),
        subscribe(['prices/*', 'bills/*'], undefined, { user: EVE }),
        subscribe(['orders/*'], undefined, { user: ADA, hearsOfWithheld: true }),
        subscribe(['orders/*'], undefined, { isIntegration: true })
      ]
      await pass()
      close(`orders/placed 1\nprices/gold 2\nbills/due 3\n~${ADA} bills/due 4\n`)
      await pass()
      const refusal = {
        code: 'not_public',
        reason: expect.stringMatching(/orders\/placed.*publicevents/),
        isFinal: true
      }
      expect(waiting.refusal ?? null).toEqual(namesWithheld ? expect.objectContaining(refusal) : null)
      expect(others.filter((each) => each.refusal)).toEqual([])
    }
  )

  it('a subscriber without a key is refused if it can get nothing', async () => {
    const { subscribe } = startClosed(listOf('prices/*'))
    const listeners = [subscribe(['invoices/*']), subscribe(['invoices/*'], '0', { user: ADA }), subscribe(['p*'])]
    await pass()
    expect(listeners.map(({ refusal }) => refusal?.code)).toEqual(['not_public', undefined, undefined])
    expect(listeners[0]?.heard).toEqual([])
  })

  it("a client's probe of its own node is answered, although no list names that topic", async () => {
    const { subscribe } = startClosed({ ...listOf('prices/*'), addressed: ['orders/*'] })
    const probes = [subscribe(['hp-p2p/probe']), subscribe(['hp-p2p/probe'], undefined, { user: ADA })]
    await pass()
    expect(probes.map(({ refusal }) => refusal ?? null)).toEqual([null, null])
    expect(probes.map(({ heard }) => heard.length)).toEqual([1, 1])
  })

  it('a subscription is refused if one of its topics can have no events, a user after its stored ones', async () => {
    const topics = { ...listOf('prices/*', '*:reread'), addressed: ['orders/*'] }
    const { subscribe } = startClosed(topics, new MemoryArchive(['', `prices/gold 1\n~${ADA} invoices/8 2\n`]))
    const listeners = [
      subscribe(['invoices/*', 'prices/*'], '0'),
      subscribe(['orders/*', 'prices/*'], '0'),
      subscribe(['invoices/*', 'orders/*'], '0', { user: ADA }),
      subscribe(['orders/7', 'prices/*', 'bills:*'], '0', { user: ADA }),
      subscribe(['*'], '0'),
      subscribe(['invoices/*'], '0', { user: ADA, hearsOfWithheld: true })
    ]
    await pass()
    expect(listeners.map(({ values, refusal }) => [values, refusal?.reason])).toEqual([
      [[], expect.stringContaining('only integrations get the events on invoices/*,')],
      [[], expect.stringMatching(/does not list orders\/\* in .*with a key/)],
      [[2], expect.stringContaining('only integrations get the events on invoices/*,')],
      [[1], undefined],
      [[1], undefined],
      [[2], undefined]
    ])
  })

  it('the live lists of release 0.13 go on with a program that does not list its private topics', async () => {
    const { subscribe } = startClosed(listOf('prices/*'), new MemoryArchive(['', 'prices/gold 1\n']))
    const list = subscribe(['prices/*', 'prices:*'], '0', { user: ADA })
    await pass()
    expect([list.values, list.refusal?.code]).toEqual([[1], undefined])
  })

  it("a stranger waits for a new program's list, and then gets what that lists", async () => {
    const { subscribe, close, list } = startClosed(listOf('old', 'both'))
    const [stranger, integration] = [subscribe(['*']), subscribe(['*'], undefined, { isIntegration: true })]
    close('old 1\nnew 2\n')
    await pass()
    list.topics = null
    close('old 3\nnew 4\nboth 5\n')
    await pass(20_000)
    expect([stranger.values, integration.values]).toEqual([[1], [1, 2, 3, 4, 5]])
    list.topics = listOf('new', 'both')
    await pass(2000)
    expect(stranger.story).toEqual([1, 4, 5])
  })

  it('gaps do not tell a stranger which topics a pruned ledger had', async () => {
    const { subscribe, close, archive, log } = startClosed(listOf('prices/*'))
    close('patients/ada 0\npatients/bob 0\npatients/cy 0\nprices/gold 1\n')
    close()
    archive.firstSeq = 2
    log.forgetPruned()
    const probes = Array.from({ length: 50 }, (_, index) => subscribe([`prices/probe-${index}`], '0'))
    await pass()
    expect(new Set(probes.map(({ story }) => story.join())).size).toBe(1)
  })

  it('the word of a withheld event does not depend on its topic', async () => {
    const { subscribe, close } = startClosed(listOf('prices/*'))
    const asking = { user: EVE, hearsOfWithheld: true }
    const listeners = ['patients/ada', 'patients/bob', 'prices/*'].map((topic) => subscribe([topic], undefined, asking))
    await pass()
    close('patients/ada 1\n')
    await pass(20_000)
    expect(listeners.map(({ story }) => story)).toEqual([['withheld'], ['withheld'], []])
    expect(listeners[0]?.heard).toEqual(listeners[1]?.heard)
  })

  it('the log names a topic that a subscriber has missed, once', async () => {
    const { subscribe, close, warn } = startClosed(listOf('prices/*'))
    subscribe(['prices/*', 'invoices/*'], undefined, { user: ADA })
    subscribe(['*'], undefined, { isIntegration: true })
    for (const _ of [1, 2]) close('prices/gold 1\ninvoices/filed 2\npay/charge 3\n')
    await pass()
    expect(warn.mock.calls).toEqual([[{ withheld: 'invoices/filed' }, expect.stringContaining('"publicevents"')]])
  })
})

it("the public topics are those of the agreed program, and unknown until that program's file is read", async () => {
  const [first, second] = [await makeTempDir(), await makeTempDir()]
  await writeFile(join(first, 'hp-public-events'), 'prices/*\nnot a topic\n*:reread\n')
  const chain = { agreed: {} as ConsensusConfig }
  const findBin = vi.fn(async (hash?: string) => (hash === undefined ? first : second))
  const topics = new ListedTopics({ chain, programs: { findBin }, log: pino({ level: 'silent' }) }, () => {})
  await expect.poll(() => topics.current?.patterns).toEqual(['prices/*', '*:reread'])
  findBin.mockRejectedValueOnce(new Error('no peer has it'))
  chain.agreed = { program: 'next' } as ConsensusConfig
  expect(topics.current).toBeNull()
  await expect.poll(() => topics.current?.patterns, { timeout: 30_000 }).toEqual([])
})

it.for(['prices/*', ['a b'], ['*a*'], [''], [7], Array(257).fill('a')])(
  'contract.json refuses publicevents %#',
  (value) => {
    const text = JSON.stringify({ binary: 'node', publicevents: value })
    expect(() => parseContractJson(text, 'contract.json')).toThrow(/publicevents (must|has)/)
  }
)
