import { describe, expect, it, onTestFinished } from 'vitest'
import { openBatch } from '../../../src/base/codec/index.ts'
import type { Signer } from '../../../src/base/crypto/index.ts'
import { formatNetworkId, prefixOf } from '../../../src/base/model/network-id.ts'
import { type Claim, signedBytesOf } from '../../../src/base/model/no-effect-proof.ts'
import { type HotPocketClientError, QuorumClient, webKeyTools, wsOpener } from '../../../src/client/node.ts'
import { Seen } from '../../../src/client/seen.ts'
import { LedgerProofs } from '../../../src/users/requests/service/ledger-proofs.ts'
import type { Outcome } from '../../../src/users/requests/types.ts'
import { BUSY, type Carry, connect, PaperNodes, silence } from '../../unit/client/paper-nodes.ts'
import { SIGNERS } from '../../unit/storage/ledger/chain.ts'
import { configOf, PaperNetwork } from '../../unit/users/requests/rig.ts'

const EXPIRED = { status: 'not_executed', code: 'expired', reason: 'too late' } as const
const REFUSED: Outcome = { status: 'refused', code: 'too_large', reason: 'it is too large' }

const errorOf = (call: Promise<unknown>): Promise<HotPocketClientError> =>
  call.then(
    (answer) => Promise.reject(new Error(`it was answered ${answer}`)),
    (error) => error
  )

/** A node that takes a batch, and whose user then gives up. */
function abortWhenHeard(reply: Carry = silence) {
  const controller = new AbortController()
  const carry: Carry = (submission) => {
    controller.abort()
    return reply(submission)
  }
  return { carry, signal: controller.signal }
}

describe('a ticket', () => {
  it('gives a client with another key the answer to that very request, which runs once', async () => {
    const nodes = new PaperNodes()
    const { carry, signal } = abortWhenHeard((batch) => nodes.run(batch).then(silence))
    const client = await connect([await nodes.start(carry)])
    const errors = await Promise.all(['a', 'no', 'c'].map((text) => errorOf(client.request(text, { signal }))))
    const heir = await connect([await nodes.start()], { network: nodes.network.firstId })
    const outcomes = errors.map(({ ticket }) => heir.outcome(`${ticket}\r\n`).catch(({ code }) => code))
    expect([await Promise.all(outcomes), nodes.executed]).toEqual([['A', 'contract_error', 'C'], [['a', 'no', 'c']]])
  })

  it('comes with the error of a client that is closed, also for a raw request', async () => {
    const nodes = new PaperNodes()
    const client = await connect([await nodes.start(() => client.close().then(silence))])
    const { code, ticket = '' } = await errorOf(client.requestRaw('a'))
    expect([code, await errorOf(client.outcome(ticket))]).toMatchObject(['closed', { code: 'closed', ticket }])
    expect(await (await connect([await nodes.start()])).outcome(ticket)).toMatchObject({ text: 'a', seq: 1 })
  })

  it('is stored before its request leaves, and holds no other request', async () => {
    const nodes = new PaperNodes()
    const node = await nodes.start()
    const client = await connect([node])
    const stored: unknown[] = []
    const onTicket = (ticket: string) => void stored.push([ticket.slice(0, 10), node.got.length])
    const full = () => Promise.reject(new Error('the disk is full'))
    const calls = [client.request('a', { onTicket }), client.request('b', { onTicket: full }), client.request('c')]
    const results = await Promise.all(calls.map((call) => call.catch(({ message }) => message)))
    expect([results, stored]).toEqual([['A', 'the disk is full', 'C'], [['hpticket1_', 0]]])
    expect(nodes.executed).toEqual([['a'], ['c']])
  })

  it('keeps the other requests of its batch from being called refused', async () => {
    const nodes = new PaperNodes()
    const { carry, signal } = abortWhenHeard(() => REFUSED)
    const client = await connect([await nodes.start(carry)])
    const [left, stayed] = await Promise.all([client.request('a', { signal }), client.request('b')].map(errorOf))
    expect(await (await connect([await nodes.start()])).outcome(left?.ticket ?? '')).toBe('A')
    expect([stayed?.code, nodes.executed]).toEqual(['unknown_outcome', [['a', 'b']]])
  })

  it('is missing only if the request never leaves, also when its batch is being signed', async () => {
    const nodes = new PaperNodes()
    const controller = new AbortController()
    const sign: typeof webKeyTools.sign = (data, keyPair) => {
      if (data[16] === 0xff) controller.abort()
      return webKeyTools.sign(data, keyPair)
    }
    const client = await connect([await nodes.start()], { keyTools: { ...webKeyTools, sign } })
    const [left, answer] = await Promise.all([errorOf(client.request('a', controller)), client.request('b')])
    expect([left.ticket, answer, nodes.executed]).toEqual([undefined, 'B', [['b']]])
  })

  it('is missing only if the request never leaves, at whichever turn of the signing its caller leaves', async () => {
    const nodes = new PaperNodes()
    const client = await connect([await nodes.start()], { sign: true })
    await client.request('first')
    for (let turns = 0; turns < 6; turns++) {
      nodes.executed.length = 0
      const controller = new AbortController()
      const calls = Promise.all([errorOf(client.request('a', controller)), client.request('b')])
      for (let turn = 0; turn < turns; turn++) await null
      controller.abort()
      const [{ ticket }] = await calls
      expect(nodes.executed.flat(), `after ${turns} turns`).toEqual(ticket === undefined ? ['b'] : ['a', 'b'])
    }
  })

  it('is refused if it is cut short or of another network, and no refusal of a node settles it', async () => {
    const nodes = new PaperNodes()
    let ticket = ''
    await (await connect([await nodes.start()])).request('a', { onTicket: (text) => (ticket = text) })
    const client = await connect([await nodes.start(() => REFUSED)])
    for (let end = 0; end < ticket.length; end++)
      await expect(client.outcome(ticket.slice(0, end))).rejects.toThrow(TypeError)
    expect(await errorOf(client.outcome(ticket))).toMatchObject({ code: 'unknown_outcome', ticket })
    const others = new PaperNodes(new PaperNetwork(configOf(SIGNERS.slice(0, 1))))
    const stranger = await connect([await others.start()], { network: others.network.firstId })
    expect(await errorOf(stranger.outcome(ticket))).toMatchObject({ code: 'wrong_network' })
  })

  it('comes from a QuorumClient, and serves one', async () => {
    const nodes = new PaperNodes()
    const { carry, signal } = abortWhenHeard()
    const [silent, honest] = await Promise.all(
      [carry, nodes.run].map(async (each) => QuorumClient.connect([(await nodes.start(each)).url], { sign: true }))
    )
    onTestFinished(async () => void (await Promise.all([silent?.close(), honest?.close()])))
    const { ticket = '' } = await errorOf(silent!.request('a', { signal }))
    expect([await honest?.outcome(ticket), await honest?.outcome(ticket), nodes.executed]).toEqual(['A', 'A', [['a']]])
  })
})

describe("a client's position", () => {
  it('forgets a ledger that does not exist when a later request is answered, but not for an old ticket', async () => {
    const nodes = new PaperNodes()
    const lies = [2 ** 40]
    const client = await connect([
      await nodes.start(async (batch) => {
        const answered = await nodes.run(batch)
        return { ...answered, seq: lies.pop() ?? answered.seq }
      })
    ])
    let ticket = ''
    await client.request('a', { onTicket: (text) => (ticket = text) })
    expect(client.seenSeq).toBe(2 ** 40)
    await client.request('b')
    expect(client.seenSeq).toBe(3)
    await client.outcome(ticket)
    expect(client.seenSeq).toBe(3)
  })

  it('begins anew when a QuorumClient finds another network at its addresses', async () => {
    const old = await new PaperNodes().start()
    const next = await new PaperNodes(new PaperNetwork(configOf(SIGNERS.slice(0, 1)))).start()
    let { url } = old
    const client = await QuorumClient.connect([url], { sign: true, openWebSocket: () => wsOpener()(url) })
    onTestFinished(() => client.close())
    for (const text of ['a', 'b']) await client.request(text)
    expect(client.seenSeq).toBe(3)
    url = next.url
    await old.server.stop()
    await expect.poll(() => client.request('c').catch(() => null), { timeout: 60_000 }).toBe('C')
    expect(client.seenSeq).toBe(1)
  })

  it('keeps what it has heard since the request was made', () => {
    const seen = new Seen()
    seen.raise(2 ** 40)
    const before = seen.heard
    seen.raise(9)
    seen.correct(before, 7)
    expect(seen.seq).toBe(9)
  })
})

describe('a client that knows its network', () => {
  const FOUR = SIGNERS.slice(0, 4)
  const [founder] = FOUR as [Signer]

  /** A network that grew from one validator to four, and a node that has these signers say that nothing has run. */
  async function hear(signers: Signer[], { change = {} as Partial<Claim>, showsGrowth = true } = {}) {
    const network = new PaperNetwork(configOf([founder]))
    const { header } = network.close({ config: configOf(FOUR) })
    const config = showsGrowth ? network.config : network.genesis.config
    const node = await new PaperNodes(network).start(async ({ user, content, signature }) => {
      const { id, batch } = openBatch(user, content, signature)
      const bytes = signedBytesOf(network.id, { id, expiryMs: batch.expiryMs, recoveredAt: 0, ...change })
      const byKey = new Map(signers.map((each) => [each.publicKey, Buffer.from(each.sign(bytes)).toString('base64')]))
      const signatures = config.unl.map((key) => byKey.get(key) ?? '')
      return { ...EXPIRED, verdict: { ...(await new LedgerProofs(network).proveValidators(config)), signatures } }
    })
    const named = { since: header.seq, needed: 2, prefixes: network.config.unl.map(prefixOf) }
    const client = await connect([node], { network: formatNetworkId(network.id, named) })
    const { code, ticket } = await errorOf(client.request('a'))
    return [code, typeof ticket]
  }
  const DOUBT = ['unknown_outcome', 'string']

  it('believes "no effect" from more validators than may lie', async () => {
    expect(await hear(FOUR.slice(0, 2))).toEqual(['no_effect', 'undefined'])
    expect(await hear(FOUR.slice(0, 1))).toEqual(DOUBT)
  })

  it('does not believe the founder alone, who leaves the other validators out', async () => {
    expect(await hear([founder], { showsGrowth: false })).toEqual(DOUBT)
  })

  it.each([{ id: 'ab'.repeat(32) }, { expiryMs: 1 }, { recoveredAt: 7 }])(
    'does not believe words about %o',
    async (change) => {
      expect(await hear(FOUR, { change })).toEqual(DOUBT)
    }
  )

  it.each([EXPIRED, { ...EXPIRED, code: 'failed', seq: 3 }, REFUSED, { ...REFUSED, code: 'not_updated' }] as Outcome[])(
    'gets the answer to a request that a node has run, and of which it says $code',
    async (lie) => {
      const nodes = new PaperNodes()
      const options = { network: nodes.network.firstId }
      const liar = await nodes.start((batch) => nodes.run(batch).then(() => lie))
      const { code, ticket = '' } = await errorOf((await connect([liar], options)).request('a'))
      const client = await connect([liar, await nodes.start()], options)
      expect([code, await client.outcome(ticket), await client.request('b')]).toEqual(['unknown_outcome', 'A', 'B'])
      expect(nodes.executed).toEqual([['a'], ['b']])
    }
  )

  it('does not call a request refused because all nodes of a QuorumClient are busy', async () => {
    const nodes = new PaperNodes()
    const client = await QuorumClient.connect([(await nodes.start(() => BUSY)).url], { network: nodes.network.firstId })
    onTestFinished(() => client.close())
    expect(await errorOf(client.request('a'))).toMatchObject({ code: 'unknown_outcome', ticket: expect.any(String) })
  })
})
