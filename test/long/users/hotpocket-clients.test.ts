import { readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { callCli } from '../../helpers/call-cli.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { HotPocket, HotPocketUser } from '../../helpers/hotpocket-user.ts'
import { editConfig } from '../../helpers/node-dir.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'

const OBSERVER = 4
const cluster = await Cluster.create({
  nodes: 4,
  observers: 1,
  contract: 'echo',
  config: { unsignedinputs: 'off', reads: 'on', readtimeout: 60_000 }
})
const unl = cluster.nodes.slice(0, 4).map(({ publicKey }) => `ed${publicKey}`)
const ports = new Map<number, number>()
// The other validators have no hpport, and must sign all the same.
for (const index of [0, OBSERVER]) {
  const [{ dir }, hpport] = [cluster.node(index), await findFreePort()]
  await editConfig(dir, { hpport })
  ports.set(index, hpport)
}
const urlOf = (index: number, scheme = 'wss'): string => `${scheme}://${HOST}:${ports.get(index)}`
const connect = (options = {}) => HotPocketUser.connect(urlOf(0), options)
await cluster.startAll()

/** A starved validator may sign too late for one output, so the user asks until the client has verified one. */
async function expectProof(index: number, protocol: string): Promise<void> {
  const trustedServerKeys = [`ed${cluster.node(index).publicKey}`]
  const keys = await HotPocket.generateKeys()
  // HotPocket's client takes a second for each connect.
  const [trusting, twin] = await Promise.all([
    HotPocketUser.connect(urlOf(index), { keys, protocol, trustedServerKeys }),
    HotPocketUser.connect(urlOf(index, 'ws'), { keys })
  ])
  const { outputs } = await cluster.waitUntil('a verified output', async () => {
    expect((await twin.ask('proven')).outputs).toEqual(['PROVEN'])
    return trusting.events[0]
  })
  expect(outputs.map(String)).toEqual(['PROVEN'])
}

describe.each(['json', 'bson'])("HotPocket's client with %s", (protocol) => {
  const shown = (text: string) => (protocol === 'json' ? Buffer.from(text).toString('hex') : Buffer.from(text))

  it('verifies the proof of an output at a validator', () => expectProof(0, protocol))
  it('verifies the proof of an output at an observer', () => expectProof(OBSERVER, protocol))

  it('learns why an input is rejected', async () => {
    const user = await connect({ protocol })
    await user.send('first')
    expect((await user.submit('old nonce', 1)).reason).toBe('nonce_expired')
    expect((await user.submit('too late', undefined, 1, false)).reason).toBe('max_ledger_expired')
    expect((await user.submit('too far', undefined, 5000)).reason).toBe('max_ledger_offset_exceeded')
  })

  it('reads, and gets the status', async () => {
    const user = await connect({ protocol, contractId: 'process-test', contractVersion: '1.0' })
    expect(String(await user.read('look'))).toBe('LOOK')
    const currentUnl = unl.toSorted().map((key) => (protocol === 'json' ? key : Buffer.from(key, 'hex')))
    const peers = expect.arrayContaining([expect.stringMatching(/^127\.0\.0\.1:\d+$/)])
    expect(await user.client.getStatus()).toMatchObject({
      roundTime: 45_000,
      readRequestsEnabled: true,
      currentUnl,
      peers
    })
  })

  it("queries ledgers, and sees no other user's data in private mode", async () => {
    const [user, other] = await Promise.all([connect({ protocol }), connect({ protocol })])
    const { ledgerSeqNo: seq, ledgerHash: hash, outputHash } = await user.ask('secret')
    const query = ({ client }: HotPocketUser, at: number) => client.getLedgerBySeqNo(at, true, true)
    expect(await query(user, seq - 1)).toMatchObject({ inputs: [{ blob: shown('secret') }] })
    expect(await query(user, seq)).toMatchObject({ hash, outputs: [{ hash: outputHash, blobs: [shown('SECRET')] }] })
    expect(await query(other, seq - 1)).toMatchObject({ inputs: [{ blob: shown('') }] })
    expect(await query(other, seq)).toMatchObject({ outputs: [{ hash: shown('\0'.repeat(32)), blobs: [] }] })
    expect((await query(user, 1))?.prevHash).toEqual((await query(user, 0))?.hash)
    expect(await query(user, 2 ** 40)).toBeNull()
  })

  it('is told of each ledger', async () => {
    const user = await connect({ protocol })
    const ledgers: { hash: unknown; prevHash: unknown }[] = []
    user.client.on<{ ledger?: (typeof ledgers)[0] }>(
      HotPocket.events.ledgerEvent,
      ({ ledger }) => ledger && ledgers.push(ledger)
    )
    await user.client.subscribe('ledger_event')
    await user.ask('two ledgers')
    expect((await cluster.waitUntil('two events', () => ledgers[1])).prevHash).toEqual(ledgers[0]?.hash)
  })
})

it('`hp-p2p client` signs its lines on an hpport, and they keep their order', async () => {
  const lines = Array.from({ length: 150 }, (_, index) => `line ${index}\n`).join('')
  const result = await runCli(['client', urlOf(0, 'ws'), '--timeout', '60'], undefined, lines)
  // A starved network rightly reports that it stands still.
  const stderr = result.stderr.replace(/^hp-p2p: standstill\b.*\n/gm, '')
  expect({ ...result, stderr }).toEqual({ code: 0, stdout: lines.toUpperCase(), stderr: '' })
})

it('keeps its certificate, whose key nobody else can read', async () => {
  const node = cluster.node(OBSERVER)
  const read = () => readFile(join(node.dir, 'cfg/tlscert.pem'), 'utf8')
  const before = await read()
  await node.stop()
  await node.start()
  await node.waitFor('its hpport', ({ userUrls }) => userUrls.includes(urlOf(OBSERVER)))
  await node.stop()
  expect(await read()).toBe(before)
  expect((await stat(join(node.dir, 'cfg/tlskey.pem'))).mode & 0o077).toBe(0)
})

it('answers while one of four validators is down, and proves again once it has left the UNL', async () => {
  const user = await connect()
  const lists: string[][] = []
  user.client.on<string[]>(HotPocket.events.unlChange, (list) => lists.push(list))
  await user.client.subscribe('unl_change')
  await cluster.node(3).kill()
  expect((await user.ask('still here')).outputs).toEqual(['STILL HERE'])
  const remove = ['unl', 'remove', ...cluster.nodes.slice(0, 3).map(({ dir }) => dir), cluster.node(3).publicKey]
  // A node refuses the approval during a moment in which it is out of touch with another.
  await cluster.waitUntil('three approvals', async () => (await callCli(remove)).code === 0)
  expect(await cluster.waitUntil('the new UNL', () => lists[0])).toEqual(unl.slice(0, 3).sort())
  await expectProof(0, 'bson')
})
