import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { connect, createServer } from 'node:tls'
import { describe, expect, it, onTestFinished } from 'vitest'
import { keepsFullHistory } from '../../../src/engine/peers/holdings.ts'
import { findDateFault } from '../../../src/operator/diagnosis/certificate-dates.ts'
import { examineHistory } from '../../../src/operator/diagnosis/risks.ts'
import { createSelfSigned } from '../../../src/users/hotpocket/self-signed.ts'
import { startServer } from '../users/helpers.ts'

/** The signature no longer fits, which a look at the dates does not notice. */
function endingIn(year: number): string {
  const der = new X509Certificate(createSelfSigned().cert).raw
  der.write(`${year}0101000000Z`, der.indexOf('99991231235959Z'))
  return new X509Certificate(der).toString()
}

describe('the dates of a certificate', () => {
  it.each([
    ['2025-06-01', null],
    ['2029-12-25', { isInvalid: false, found: expect.stringMatching(/expires on Jan +1 .* 2030/) }],
    ['2030-01-02', { isInvalid: true, found: expect.stringMatching(/expired on Jan +1 .* 2030/) }],
    ['2019-12-31', { isInvalid: true, advice: expect.stringContaining('clocks') }]
  ])('on %s', (day, fault) => {
    expect(findDateFault(endingIn(2030), Date.parse(day))).toEqual(fault && expect.objectContaining(fault))
  })

  it('count for the whole chain', () => {
    expect(findDateFault(endingIn(2030) + endingIn(2029), Date.parse('2029-12-25'))?.found).toMatch(
      /^certificate 2 .* expired/
    )
  })

  it('ignore what is commented out, and line ends of Windows', () => {
    const chain = endingIn(2031).replaceAll('\n', '\r\n') + endingIn(2029).replace(/^(?=.)/gm, '# ')
    expect(findDateFault(chain, Date.parse('2031-06-01'))?.found).toContain('2031')
    expect(findDateFault(chain, Date.parse('2030-06-01'))).toBeNull()
  })

  it('are those of the certificate in use', async () => {
    const [old, renewed] = [createSelfSigned(), createSelfSigned()]
    const { server } = await startServer({ tls: old })
    onTestFinished(() => server.stop())
    expect(() => server.useCertificate({ ...renewed, key: old.key })).toThrow()
    expect(server.certificate).toBe(old.cert)
    server.useCertificate(renewed)
    expect(server.certificate).toBe(renewed.cert)
  })
})

it('a client can trust the self-signed certificates of several nodes together', async () => {
  const nodes = [createSelfSigned(), createSelfSigned(), createSelfSigned()]
  for (const files of nodes) {
    const server = createServer(files, (socket) => socket.end()).listen(0, '127.0.0.1')
    onTestFinished(() => void server.close())
    await once(server, 'listening')
    const { port } = server.address() as AddressInfo
    const socket = connect({ host: '127.0.0.1', port, ca: nodes.map(({ cert }) => cert) }).resume()
    await once(socket, 'secureConnect')
    expect(socket.authorized).toBe(true)
  }
})

describe('the warning about the history', () => {
  const peer = (fullHistory: boolean | null, connected = true, inUnl = true) => ({
    publicKey: 'ab'.repeat(32),
    inUnl,
    connected,
    fullHistory
  })

  it.each([
    ['names this node', true, [peer(false)], 'only this node'],
    ['names a peer', false, [peer(true), peer(false), peer(null, false, false)], 'only abab'],
    ['says that nobody has it', false, [peer(false)], 'none']
  ])('%s', (_, isOwnFull, peers, words) => {
    expect(examineHistory(isOwnFull, peers)).toMatchObject([{ found: expect.stringContaining(words) }])
  })

  it.each([
    ['an observer keeps it too', [peer(false), peer(true, true, false)]],
    ['a validator is away', [peer(false), peer(null, false)]],
    ['a peer has an older release', [peer(null)]],
    ['the node is alone', []]
  ])('is not given if %s', (_, peers) => {
    expect(examineHistory(true, peers)).toEqual([])
  })

  it('advises waiting for a backfill instead of adding a node', () => {
    expect(examineHistory(false, [peer(true)], 'full', 2, 1)[0]?.advice).toMatch(/^keep that node running until/)
    expect(examineHistory(false, [peer(true)], 'full', 2, 40)[0]?.advice).toContain('add a node')
    expect(examineHistory(false, [peer(true)], 5000, 2, 1)[0]?.advice).toContain('set "history": "full"')
    expect(examineHistory(true, [peer(false)])[0]?.advice).toContain('unless one is still fetching')
  })

  it('is not given in a network that is meant to forget', () => {
    expect(examineHistory(false, [peer(false)], '30d')).toEqual([])
  })

  it('names the nodes that keep what this one erases, however many they are', () => {
    for (const peers of [[peer(true)], [peer(true), peer(true), peer(null)], [{ ...peer(false), historyMs: 0 }]])
      expect(examineHistory(false, peers, '30d')).toMatchObject([
        { found: expect.stringMatching(/erases.*stays on abab/) }
      ])
  })

  it('advises the time of a validator that erases, and no further archive', () => {
    const erasing = { ...peer(false), historyMs: 30 * 86_400_000 }
    expect(examineHistory(true, [erasing])).toMatchObject([{ advice: expect.stringContaining('"history": "30d"') }])
    expect(examineHistory(true, [peer(true), { ...erasing, inUnl: false }])).toEqual([])
  })

  it("lets no validator's slip or lie talk an archive into erasing", () => {
    const [warning] = examineHistory(true, [{ ...peer(false), historyMs: 360_000 }])
    expect(warning?.advice).toMatch(/^ask its operator/)
    expect(warning?.advice).not.toContain('6min')
    const erasing = { ...peer(false), historyMs: 30 * 86_400_000 }
    expect(examineHistory(true, [erasing])[0]?.found).toContain('may have the last copy')
    expect(examineHistory(true, [erasing, peer(true)])[0]?.found).not.toContain('last copy')
  })

  it('names a validator whose time is much longer', () => {
    const keeping = (days: number) => [{ ...peer(false), historyMs: days * 86_400_000 }]
    expect(examineHistory(false, keeping(186), '6min')).toMatchObject([
      { found: expect.stringMatching(/after 6 minutes.*abab.* 186 days/) }
    ])
    expect(examineHistory(false, keeping(31), '30d')).toEqual([])
  })

  it('counts no node that lacks old ledgers or will delete them', () => {
    expect(keepsFullHistory({ history: 'full' }, { first: () => 1 })).toBe(true)
    expect(keepsFullHistory({ history: 'full' }, { first: () => 2 })).toBe(false)
    expect(keepsFullHistory({ history: 5000 }, { first: () => 1 })).toBe(false)
  })
})
