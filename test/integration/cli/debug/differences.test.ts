import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { outputsRootOf } from '../../../../src/base/codec/index.ts'
import { createKeyPair } from '../../../../src/base/crypto/index.ts'
import type { AgreedResult } from '../../../../src/base/model/index.ts'
import type { PartyLineUse } from '../../../../src/contract/types.ts'
import { Differences, type DifferencesOptions } from '../../../../src/engine/replication/differences/differences.ts'
import { remoteResult } from '../../../../src/engine/replication/differences/wire.ts'
import type { RequestHandler } from '../../../../src/network/index.ts'
import { describeExecution } from '../../../../src/operator/admin-api/execution-words.ts'
import { waitUntil } from '../../../helpers/wait.ts'
import { type Files, openState } from '../../../unit/cli/debug/helpers.ts'
import { outputsOf } from '../../../unit/engine/replication/execution-rig.ts'
import { log, makeLedger, ZERO } from '../../../unit/storage/ledger/chain.ts'

const VOID: AgreedResult = { ...ZERO.header.result, status: 'void' }
const { signal } = new AbortController()
type Ask = (request: Uint8Array) => Promise<Uint8Array>

/** A node whose only peer answers through `peer`. */
async function openNode(options: { peer?: Ask; before?: Files; sharesResults?: boolean } = {}) {
  const { peer = () => Promise.reject(new Error('refused')), before = {}, sharesResults } = options
  const { state, write } = await openState()
  await state.commit(await write(before))
  const keys = createKeyPair()
  const network = { handle: vi.fn(), report: vi.fn(), request: vi.fn((_peer, _name, bytes) => peer(bytes)) }
  const differences = new Differences({
    ...{ state, network, log, signal },
    config: { dir: 'node', keys, sharesResults, network: { observers: ['listed'] } },
    chain: { isValidator: (key: string) => key === 'peer' },
    peers: { validators: () => ['peer'], fetchOutputs: async () => outputsOf('agreed') }
  } as unknown as DifferencesOptions)
  await differences.serve()
  const handler = network.handle.mock.lastCall?.[3] as RequestHandler
  return {
    keys,
    network,
    differences,
    agreedOn: (output: string): AgreedResult => ({
      ...VOID,
      status: 'ok',
      stateRoot: state.committedRoot,
      outputsRoot: outputsRootOf(outputsOf(output))
    }),
    askAs: (from: string) => (request: Uint8Array) => handler(request, from, signal) as Promise<Uint8Array>,
    report: async () => (await waitUntil('a report', () => differences.last)).lines.slice(1, -2).join('\n'),
    async run(output: string, files: Files = {}, agreed = VOID, reason: string | null = null, party?: PartyLineUse) {
      const outputs = outputsOf(output)
      const roots = { stateRoot: await write(files), outputsRoot: outputsRootOf(outputs) }
      const result = { ...VOID, ...roots, status: 'ok' as const }
      await differences.settling({ ledger: makeLedger(ZERO), result, outputs, reason, isSkipped: false, party }, agreed)
      await state.rollback()
    }
  }
}

async function compare(own: Files, other: Files, before: Files = {}): Promise<string> {
  const peer = await openNode({ before })
  await peer.run('same', other)
  const node = await openNode({ before, peer: peer.askAs('peer') })
  await node.run('same', own)
  return await node.report()
}

describe('a result that depends on the party line', () => {
  const ON_TIME = { isLate: false, isAbandoned: false }

  it('is not reported if the node was late and outvoted', async () => {
    const { run, agreedOn, differences, network } = await openNode()
    await run('mine', {}, agreedOn('agreed'), null, { ...ON_TIME, isLate: true })
    expect(network.request).not.toHaveBeenCalled()
    expect(differences.last).toBeNull()
  })

  it.each([true, false])('is not reported by a node that has timed out; void: %s', async (isVoid) => {
    const { run, agreedOn, differences, network } = await openNode()
    await run('mine', {}, isVoid ? VOID : agreedOn('agreed'), null, { ...ON_TIME, hasTimedOut: true })
    expect(network.request).not.toHaveBeenCalled()
    expect(differences.last).toBeNull()
  })

  it.each([true, false])("is excused by a peer's timeout only if this node has used the line: %s", async (hasUsed) => {
    const peer = await openNode()
    await peer.run('refused', {}, VOID, null, { ...ON_TIME, hasTimedOut: true })
    const node = await openNode({ peer: peer.askAs('peer') })
    const info = vi.spyOn(log, 'info')
    onTestFinished(() => info.mockRestore())
    await node.run('signed', {}, VOID, null, hasUsed ? ON_TIME : undefined)
    await waitUntil('the verdict', () => node.differences.last ?? info.mock.calls.join().includes('ran out of time'))
    expect(node.differences.last === null).toBe(hasUsed)
  })

  it.each([
    { isVoid: false, isLate: false },
    { isVoid: true, isLate: false },
    { isVoid: true, isLate: true }
  ])('stays reported after an agreed one, without a replay: %o', async ({ isVoid, isLate }) => {
    const { run, report, agreedOn, differences } = await openNode()
    await run('mine', {}, isVoid ? VOID : agreedOn('agreed'), null, { ...ON_TIME, isLate })
    await report()
    await run('agreed', {}, agreedOn('agreed'), null, ON_TIME)
    await run('mine', {}, agreedOn('agreed'), null, { ...ON_TIME, isLate: true })
    expect(differences.last).toMatchObject({ isVoid, usedPartyLine: true })
    expect(differences.last?.lines.join()).not.toContain('replay')
  })
})

describe('a report of what differs', () => {
  it('finds the byte deep in a large file that only one node changed, after both rolled back', async () => {
    const big = Buffer.alloc(6_000_000, '.')
    const report = await compare({}, { big: Buffer.from(big).fill('x', 5_000_000, 5_000_001) }, { big })
    expect(report).toMatch(/^state\/big differs at byte 5000000\n.*…"\.+"…\n.*…"\.+x\.+"…$/)
  })

  it.each([
    ['{"a":1,"b":2}', '{"b":2,"a":1}', 'the order of a map'],
    ['{id=1, name=2}', '{name=2, id=1}', "the order of a map or set (such as a Go map, or Java's Map.of)"],
    ['in /srv/one/state', 'in /srv/two/state', 'an absolute path'],
    ['0.1234567890123', '0.9234567890124', 'random numbers'],
    ['2031-01-01T10:00:01Z', '2031-01-01T10:00:02Z', 'the clock']
  ])('guesses the cause of %s and %s', async (own, other, cause) => {
    expect(await compare({ file: own }, { file: other })).toContain(`it looks like ${cause}`)
  })

  it('blames the version of SQLite only if the headers of two databases name different ones', async () => {
    const database = (version: string, row: string) => ({
      'db.sqlite': `${'SQLite format 3'.padEnd(96, '\0')}${version}\0${row}`
    })
    expect(await compare(database('aaaa', 'x'), database('aaab', 'x'))).toContain('another version of SQLite')
    expect(await compare(database('aaaa', 'x'), database('aaaa', 'y'))).not.toContain('SQLite')
    expect(await compare({ 'notes.db': 'x' }, { 'notes.db': 'y' })).not.toContain('SQLite')
  })

  it('escapes names and contents, and counts what it does not show', async () => {
    const report = await compare({ a: 'é' }, { a: Buffer.of(0x1b, 0xff), 'b\n\x1b[2J': '', c: '', d: '' })
    expect(report.split('\n')).toEqual([
      'state/a differs at byte 0, line 1',
      '  this node: "é"',
      '  node peer: "\\x1b\\xff"',
      'state/b\\n\\x1b[2J differs',
      '  this node: nothing',
      '  node peer: a file',
      'and 2 more'
    ])
  })

  it('names a failure on the other node', async () => {
    const peer = await openNode()
    await peer.run('', {}, VOID, 'exit code 3')
    const node = await openNode({ peer: peer.askAs('peer') })
    await node.run('fine')
    expect(await node.report()).toContain('node peer: failed: exit code 3')
  })

  it('falls back on the agreed outputs, and reports a peer that answers garbage', async () => {
    const node = await openNode({ peer: async () => Buffer.from('garbage') })
    await node.run('mine', { file: '' }, { ...VOID, status: 'ok', outputsRoot: outputsRootOf(outputsOf('agreed')) })
    expect(await node.report()).toMatch(/this node: "mine"\n +agreed: +"agreed"\n.*changed state\/file$/)
    expect(node.network.report).toHaveBeenCalledOnce()
  })

  it('asks about only a few of many void ledgers', async () => {
    const node = await openNode()
    const startMs = performance.now()
    for (let count = 0; count < 30; count++) await node.run('void')
    expect(node.network.request.mock.calls.length).toBeLessThanOrEqual(3 + (performance.now() - startMs) / 5000)
  })
})

it('calls a run that went well ok only until the network has rejected it', async () => {
  const node = await openNode()
  const own = { seq: 1, status: 'ok', reason: null, durationMs: 1 } as const
  const describeLast = () => {
    const agreement = node.differences.agreementOn(1)
    return describeExecution({ ...own, ...(agreement && { agreement }) })
  }
  expect(describeLast()).toBe('ok on this node')
  await node.run('mine')
  expect(describeLast()).toMatch(/^void: /)
  await node.run('mine', {}, { ...VOID, status: 'ok' })
  expect(describeLast()).toMatch(/^outvoted: /)
})

describe('the result request', () => {
  it('serves validators and listed observers, unless the operator forbids it', async () => {
    const [open, closed] = [await openNode(), await openNode({ sharesResults: false })]
    for (const node of [open, closed]) await node.run('private')
    expect((await remoteResult(1, open.askAs('listed')).summary()).changes.size).toBe(1)
    await expect(remoteResult(1, open.askAs('stranger')).summary()).rejects.toThrow('only validators')
    await expect(remoteResult(1, closed.askAs('peer')).summary()).rejects.toThrow('does not share')
  })

  it('gives neither the secret key nor a file outside the state', async () => {
    const node = await openNode()
    await node.run('', { key: `ed${Buffer.from(node.keys.secretKey).toString('hex')}`, '../outside': 'private' })
    const result = remoteResult(1, node.askAs('peer'))
    expect(await result.block('state/key', 0)).toBeNull()
    expect(await result.block('state/../outside', 0)).toHaveLength(0)
    await expect(node.askAs('peer')(Buffer.of(0xff))).rejects.toMatchObject({ code: 'refused' })
  })
})
