import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import {
  EMPTY_OUTPUTS_ROOT,
  encodeProposalMessage,
  encodeProposalPayload,
  proposalHashOf,
  SIGNING_DOMAINS,
  signPayload
} from '../../../src/base/codec/index.ts'
import type { Signer } from '../../../src/base/crypto/index.ts'
import type { ExecutionResult, Hash } from '../../../src/base/model/index.ts'
import { withOpen } from '../../../src/base/util/files.ts'
import { SetAside } from '../../../src/base/util/set-aside.ts'
import { readChallenge } from '../../../src/client/messages.ts'
import { contractPaths, createContractDir, readRecoveries, writeRecoveries } from '../../../src/config/index.ts'
import { describeGap, describeJoinGap, findGap } from '../../../src/engine/peers/gap.ts'
import { Journal, openJournalFile } from '../../../src/engine/replication/driver/journal.ts'
import { beginJournal } from '../../../src/engine/replication/driver/journal-note.ts'
import { listRecoveries, Recoveries } from '../../../src/engine/replication/recovery/recoveries.ts'
import { forgetVotes, openLedgerStore, withLedgerStore } from '../../../src/engine/replication/stopped.ts'
import type { PeerInfo } from '../../../src/network/index.ts'
import { adviseAfterRecovery } from '../../../src/operator/offline/forget-votes.ts'
import { acceptRecoveries, recover } from '../../../src/operator/offline/recover.ts'
import { rekeyContractDir } from '../../../src/operator/offline/rekey.ts'
import { encodeExecutionRecord } from '../../../src/storage/ledger/execution-record.ts'
import { buildRecovery, verifyChain } from '../../../src/storage/ledger/index.ts'
import { KEYS } from '../../../src/storage/ledger/keys.ts'
import { RESTORED_META } from '../../../src/storage/ledger/restored.ts'
import { LedgerStore } from '../../../src/storage/ledger/store.ts'
import { writeStored } from '../../../src/storage/ledger/stored-json.ts'
import { encodeChallenge } from '../../../src/users/websocket/protocol.ts'
import {
  certify,
  GENESIS,
  log,
  makeChain,
  makeDir,
  makeLedger,
  SIGNERS,
  ZERO
} from '../../unit/storage/ledger/chain.ts'

type Result = Omit<ExecutionResult, 'configHash'>

const UNL = SIGNERS.slice(0, 2).map(({ publicKey }) => publicKey)
const [ONE, TWO] = ['11'.repeat(32), '22'.repeat(32)]
const RESULT = { status: 'ok', stateRoot: 'ab'.repeat(32), outputsRoot: EMPTY_OUTPUTS_ROOT } as const
/** Ledgers 1, 2 and 5 have inputs. */
const chain = makeChain(5)

/** A stopped node with so many ledgers. */
async function makeSurvivor(length: number, { isExecuted = true } = {}): Promise<string> {
  const { path, remove } = await makeDir()
  onTestFinished(remove)
  const dir = join(dirname(path), 'node')
  await mkdir(dirname(dir), { recursive: true })
  await createContractDir(dir)
  await withLedgerStore(dir, async (store) => {
    await store.putGenesis(GENESIS)
    for (const { ledger, certificate } of chain.slice(0, length)) await store.append(ledger, certificate)
    if (isExecuted) await store.executions.finish(store.tipLink(), RESULT, [])
  })
  return dir
}

/** Locks on a ledger `seq` whose proposals carry these results. */
async function writeLock(dir: string, seq: number, results: Result[] = [RESULT, RESULT, RESULT]): Promise<void> {
  const path = contractPaths(dir).journal
  const { journal } = await Journal.open(await openJournalFile(path), ZERO.hash, ONE, new SetAside(path, log))
  const { header, hash: lcl } = chain[4]?.ledger ?? ZERO
  const proposals = results.map((result, index) => {
    const payload = encodeProposalPayload({
      ...{ networkId: header.networkId, seq, lcl, timeMs: header.timeMs + 1, approvals: [], forwards: [] },
      ...{ usersHash: ONE, inputsHash: TWO, result: { ...result, configHash: header.result.configHash } }
    })
    const signed = signPayload(SIGNING_DOMAINS.proposal, payload, SIGNERS[index] as Signer)
    journal.add({ content: encodeProposalMessage({ signed, parts: [] }) })
    return Buffer.from(proposalHashOf(signed), 'hex')
  })
  journal.add({ lock: { seq, round: 0, hash: Buffer.alloc(32, 1), proposals, prevotes: new Uint8Array(0) } })
  await journal.flush()
  await journal.close()
}

const tipOf = (dir: string) => withLedgerStore(dir, async (store) => store.tip())

async function make(dir: string, unl = UNL): Promise<Hash> {
  const { recovery } = await recover(dir, unl, [])
  await recover(dir, unl, [recovery])
  return recovery
}

describe('recover', () => {
  it('shows the same recovery on survivors with the same ledger, and writes it only under its hash', async () => {
    const [dir, other] = [await makeSurvivor(5), await makeSurvivor(5)]
    const shown = await recover(dir, UNL, [])
    expect(shown).toMatchObject({ lastSeq: 5, stateRoot: RESULT.stateRoot, isWritten: false, isLocked: false })
    expect(await recover(other, UNL.toReversed(), [])).toEqual(shown)
    expect([(await tipOf(dir)).seq, await readRecoveries(dir)]).toEqual([5, []])
    for (const accepted of [[shown.recovery], [shown.recovery], []]) {
      expect(await recover(dir, UNL, accepted)).toEqual({ ...shown, isWritten: true })
      expect([await tipOf(dir), await readRecoveries(dir)]).toEqual([
        { seq: 6, hash: shown.recovery },
        [shown.recovery]
      ])
    }
  })

  it.each(['nothing', 'forget-votes', 'rekey'])(
    'keeps a result that a power cut has left in the journal, after %s',
    async (command) => {
      const dir = await makeSurvivor(5, { isExecuted: false })
      const { journal } = await Journal.open(await openJournalFile(contractPaths(dir).journal), ZERO.hash, ONE)
      const record = encodeExecutionRecord({
        ledgerHash: (await tipOf(dir)).hash,
        attempts: 0,
        result: RESULT,
        told: null
      })
      journal.add({ execution: { record, outputs: new Uint8Array() } })
      await journal.flush()
      await journal.close()
      if (command === 'forget-votes') await forgetVotes(dir)
      if (command === 'rekey') await rekeyContractDir(dir)
      expect(await recover(dir, UNL, [])).toMatchObject({ lastSeq: 5, stateRoot: RESULT.stateRoot })
    }
  )

  it('names forget-votes to a survivor that would abstain', async () => {
    const keys = SIGNERS.map(({ publicKey }) => publicKey)
    const self = keys[0] as string
    const adviceFor = async (validators: number, hasJournal = false) => {
      const dir = await makeSurvivor(5)
      if (hasJournal) await withLedgerStore(dir, (store) => beginJournal(store, contractPaths(dir).journal, self))
      await make(dir, keys.slice(0, validators))
      return await adviseAfterRecovery(dir, self, true)
    }
    expect(await adviceFor(1)).toMatch(/unless you first run: hp-p2p forget-votes/)
    expect(await adviceFor(4)).toMatch(/If no ledger closes .* forget-votes/)
    expect([await adviceFor(2), await adviceFor(1, true)]).toEqual([null, null])
  })

  it('names forget-votes to a restored survivor that may wait for a lost observer', async () => {
    const adviceFor = async (awaited: string[] | null) => {
      const dir = await makeSurvivor(5)
      await withLedgerStore(dir, (store) => writeStored(store, RESTORED_META, awaited))
      await make(dir, UNL)
      return await adviseAfterRecovery(dir, UNL[0] as string, true)
    }
    expect(await adviceFor([ONE])).toMatch(/If no ledger closes .* forget-votes/)
    // The node waits for its guests too, which this list does not name.
    expect(await adviceFor([])).toMatch(/forget-votes/)
    expect(await adviceFor(null)).toBeNull()
  })

  it('names the keys that were no validators, which may be typos', async () => {
    const dir = await makeSurvivor(5)
    const { pubkey } = JSON.parse(await readFile(join(dir, 'cfg/hp.cfg'), 'utf8')) as { pubkey: string }
    expect((await recover(dir, UNL, [])).added).toEqual([])
    expect((await recover(dir, [...UNL, pubkey], [])).added).toEqual([pubkey])
  })

  it('tells a survivor with another last ledger what to do, and changes nothing', async () => {
    const { recovery } = await recover(await makeSurvivor(5), UNL, [])
    const dir = await makeSurvivor(2)
    await expect(recover(dir, UNL, [recovery])).rejects.toThrow(/last ledger is 2.*leave out --unl here/)
    expect([(await tipOf(dir)).seq, await readRecoveries(dir)]).toEqual([2, []])
  })

  it('waits for the execution of the last ledger, unless that ledger starts no contract', async () => {
    await expect(recover(await makeSurvivor(5, { isExecuted: false }), UNL, [])).rejects.toThrow('not been executed')
    const skipped = await recover(await makeSurvivor(3, { isExecuted: false }), UNL, [])
    expect(skipped).toMatchObject({ status: 'ok', stateRoot: GENESIS.stateRoot })
  })

  it('names a lock on the next ledger, and refuses ledgers that are older than the journal', async () => {
    const dir = await makeSurvivor(5)
    await writeLock(dir, 6)
    expect(await recover(dir, UNL, [])).toMatchObject({ isLocked: true })
    await writeLock(dir, 7)
    await expect(recover(dir, UNL, [])).rejects.toThrow('this validator had ledger 6')
  })

  it('does not build on its own state where its lock shows that the others had another', async () => {
    const dir = await makeSurvivor(5)
    const theirs = { ...RESULT, stateRoot: ONE }
    await writeLock(dir, 6, [RESULT, theirs, theirs, theirs])
    await expect(recover(dir, UNL, [])).rejects.toThrow(`most validators had the state ${ONE} after ledger 5`)
    await forgetVotes(dir)
    expect(await recover(dir, UNL, [])).toMatchObject({ stateRoot: RESULT.stateRoot })
  })

  it('keeps the result of its lock where it has that state', async () => {
    const stateRoot = chain[4]?.ledger.header.result.stateRoot as Hash
    const failed = { ...RESULT, status: 'failed', stateRoot } as const
    const otherOutputs = { ...RESULT, outputsRoot: TWO }
    const stories: [Result[], object][] = [
      [[RESULT, failed, failed], failed],
      [[RESULT, otherOutputs, otherOutputs], otherOutputs],
      [[RESULT, failed, otherOutputs], { status: 'void', stateRoot }]
    ]
    for (const [results, kept] of stories) {
      const dir = await makeSurvivor(5)
      await writeLock(dir, 6, results)
      await make(dir)
      expect(await withLedgerStore(dir, async (store) => store.tipLink().header.result)).toMatchObject(kept)
      expect(await withLedgerStore(dir, verifyChain)).toMatchObject({ ok: true })
    }
  })

  it('does not take a damaged journal for one without votes', async () => {
    const dir = await makeSurvivor(5)
    await writeLock(dir, 7)
    const { journal } = contractPaths(dir)
    const whole = await readFile(journal)
    for (const at of [20, 200, whole.length - 1]) {
      await writeFile(journal, Buffer.from(whole).fill((whole[at] as number) ^ 1, at, at + 1))
      await expect(recover(dir, UNL, [])).rejects.toThrow(/journal .* is damaged.*forget-votes/)
    }
  })

  it('names a broken hp.cfg instead of calling a recovery unaccepted, and needs none for other chains', async () => {
    const [plain, dir] = [await makeSurvivor(5), await makeSurvivor(5)]
    const recovery = await make(dir)
    for (const text of ['{ "recoveries": [', JSON.stringify({ recoveries: [recovery, 'typo'] })]) {
      for (const each of [plain, dir]) await writeFile(contractPaths(each).config, text)
      expect(await withLedgerStore(plain, verifyChain)).toMatchObject({ ok: true })
      await expect(withLedgerStore(dir, verifyChain)).rejects.toMatchObject({ name: 'ConfigError' })
      await expect(acceptRecoveries(dir, [ONE], false)).rejects.toMatchObject({ name: 'ConfigError' })
      expect(await withOpen(openLedgerStore(dir, [recovery]), verifyChain)).toMatchObject({ ok: true })
    }
  })

  it('never leaves a recovery that hp.cfg lacks, and goes on after a crash', async () => {
    const dir = await makeSurvivor(5)
    const { recovery } = await recover(dir, UNL, [])
    const append = vi.spyOn(LedgerStore.prototype, 'append').mockRejectedValueOnce(new Error('crash'))
    onTestFinished(() => append.mockRestore())
    await expect(recover(dir, UNL, [recovery])).rejects.toThrow('crash')
    expect([(await tipOf(dir)).seq, await readRecoveries(dir)]).toEqual([5, [recovery]])
    await recover(dir, UNL, [recovery])
    expect(await tipOf(dir)).toEqual({ seq: 6, hash: recovery })
  })

  it('recovers a second time, and knows both recoveries after pruning and damage', async () => {
    const dir = await makeSurvivor(5)
    const first = await make(dir)
    await withLedgerStore(dir, async (store) => {
      for (let count = 0; count < 80; count++) {
        const ledger = makeLedger(store.tipLink())
        await store.append(ledger, certify(ledger, SIGNERS.slice(0, 2)), { sync: false })
      }
      await store.executions.finish(store.tipLink(), RESULT, [])
      await store.prune(20)
    })
    const second = await make(dir, UNL.slice(0, 1))
    const both = [
      { seq: 6, hash: first },
      { seq: 87, hash: second }
    ]
    expect(await withLedgerStore(dir, listRecoveries)).toEqual(both)
    const level = new ClassicLevel(contractPaths(dir).ledgers)
    await level.put(KEYS.ledger(6).toString(), 'damaged')
    await level.close()
    expect(await withLedgerStore(dir, listRecoveries)).toEqual(both)
  })

  it('discards only ledgers that lack the recovery, with the recoveries of their branch', async () => {
    const dir = await makeSurvivor(5)
    const own = await make(dir)
    expect(await acceptRecoveries(dir, [own], true)).toEqual({ recoveries: [own], awaited: [], discardedSeq: null })
    expect(await acceptRecoveries(dir, [ONE], false)).toMatchObject({ recoveries: [own, ONE], discardedSeq: null })
    expect(await acceptRecoveries(dir, [ONE], true)).toEqual({ recoveries: [ONE], awaited: [ONE], discardedSeq: 6 })
    expect(await tipOf(dir)).toEqual({ seq: 0, hash: ZERO.hash })
    expect(await readdir(join(contractPaths(dir).hist, 'set-aside'))).toEqual(['abandoned-ledgers-1'])
  })
})

describe('a node', () => {
  const validators = { isValidator: (key: string) => key === ONE }
  const openOn = (dir: string) => withLedgerStore(dir, (store) => Recoveries.open(store, validators, log))

  it('does not start on a recovery that its hp.cfg does not name', async () => {
    const dir = await makeSurvivor(5)
    const hash = await make(dir)
    expect((await openOn(dir)).listed).toEqual([{ hash, seq: 6 }])
    await writeRecoveries(dir, [])
    await expect(openOn(dir)).rejects.toThrow(`--accept ${hash}`)
  })

  it('passes on what a validator says of a recovery, and a stranger only while it has no quorum', async () => {
    const node = await openOn(await makeSurvivor(5))
    node.judge({ publicKey: TWO, seq: 9, recoveries: [{ hash: TWO, seq: 6 }] })
    expect(node.warnings(true)).toEqual([])
    expect(node.warnings(false)).toEqual([expect.stringMatching(`^peer .* --accept ${TWO}$`)])
    node.judge({ publicKey: ONE, seq: 9, recoveries: [{ hash: ONE, seq: 5 }] })
    expect(node.warnings(true)).toEqual([expect.stringMatching(`^validator .* --accept ${ONE} --discard$`)])
    node.judge({ publicKey: ONE, seq: 9 })
    expect(node.warnings(true)).toEqual([])
  })

  it('takes no ledgers from a peer that awaits the recovery too, and drops it if it proves abandoned', async () => {
    const { ledger } = buildRecovery(chain[4]?.ledger ?? ZERO, GENESIS.config, RESULT, UNL)
    const dir = await makeSurvivor(2)
    await acceptRecoveries(dir, [ledger.hash], false)
    const node = await openOn(dir)
    const seqs: Record<string, number> = { abandoned: 6, behind: 3, holder: 9 }
    const disconnect = vi.fn()
    node.connect({ peer: (key) => ({ seq: seqs[key] }) as PeerInfo, disconnect })
    for (const [publicKey, seq] of Object.entries(seqs)) {
      const recoveries = [{ hash: ledger.hash, seq: publicKey === 'holder' ? 6 : 0 }]
      expect(node.judge({ publicKey, seq, recoveries })).toBeNull()
    }
    const listSources = () => Object.keys(seqs).filter((key) => node.mayFetchFrom(key))
    expect(listSources()).toEqual(['holder'])
    seqs.behind = 7
    expect(listSources()).toEqual(['behind', 'holder'])
    node.ledgerClosed(ledger)
    expect(disconnect.mock.calls).toEqual([['abandoned', expect.stringContaining('--discard')]])
  })
})

describe('two nodes', () => {
  const first = { hash: ONE, seq: 10 }
  const second = { hash: TWO, seq: 20 }
  const awaited = [first, second].map(({ hash }) => ({ hash, seq: 0 }))
  const host = { seq: 30, recoveries: [second, first] }

  it.each([
    ['names nothing', { seq: 9 }, { ...first, isAbandoned: false }],
    ['awaits both', { seq: 9, recoveries: awaited }, null],
    ['has a ledger in the place of the first', { seq: 10, recoveries: awaited }, { ...first, isAbandoned: true }],
    ['lacks the second', { seq: 19, recoveries: [first] }, { ...second, isAbandoned: false }],
    ['has a ledger in the place of the second', { seq: 20, recoveries: [first] }, { ...second, isAbandoned: true }],
    ['started after the second', { seq: 25, recoveries: [{ hash: ONE, seq: 0 }, second] }, null]
  ])('compare their recoveries, where the guest %s', (_name, guest, gap) => {
    expect(findGap(host, guest)).toEqual(gap)
  })

  it('do not go on with the old branch while one awaits a recovery', () => {
    expect(findGap({ seq: 9, recoveries: awaited }, { seq: 9 })).toEqual({ hash: ONE, seq: 0, isAbandoned: false })
  })

  it('tell each other in words that fit a refusal at hello', () => {
    for (const isAbandoned of [false, true]) {
      expect(describeGap({ hash: ONE, seq: Number.MAX_SAFE_INTEGER, isAbandoned }).length).toBeLessThanOrEqual(256)
    }
  })

  it('name all recoveries to a joining operator', () => {
    expect(describeJoinGap(host, [])).toContain(`--recovery ${TWO} --recovery ${ONE}`)
    expect(describeJoinGap(host, [ONE, TWO])).toBeNull()
    expect(describeJoinGap({ seq: 30 }, [ONE])).toContain('does not know the recovery')
  })
})

describe('a client', () => {
  const read = (named: string[] | undefined, accepted: string[]) =>
    readChallenge(encodeChallenge(ONE, named).toString(), 'ws://node', accepted)

  it('answers no challenge that names a recovery which its user does not', () => {
    expect(read(undefined, [])).toBe(ONE)
    expect(read([ONE, TWO], [TWO, ONE])).toBe(ONE)
    expect(() => read([ONE, TWO], [ONE])).toThrow(`publish SEQ:${TWO}, accept that with --recovery`)
    expect(() => read(['\x1b[2J'], [])).toThrow('did not send a challenge')
  })

  it('answers no node that lacks a recovery which its user has named', () => {
    expect(() => read(undefined, [ONE])).toThrow(`has not accepted the recovery ${ONE}`)
    expect(() => read([ONE], [ONE, TWO])).toThrow(`has not accepted the recovery ${TWO}`)
    expect(() => read(['ab'.repeat(32)], ['AB'.repeat(32)])).not.toThrow()
  })
})
