import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { formatEvidence, verifyEvidence } from '../../../../src/base/codec/equivocation.ts'
import {
  encodeConsensusMessage,
  SIGNING_DOMAINS,
  type Signed,
  signPayload,
  voteBytes
} from '../../../../src/base/codec/index.ts'
import type { Vote } from '../../../../src/base/model/index.ts'
import { GossipIntake, type GossipIntakeOptions } from '../../../../src/engine/replication/driver/gossip-intake.ts'
import { type ProposalDraft, ProposalPool } from '../../../../src/engine/replication/driver/proposal-pool.ts'
import { callCli } from '../../../helpers/call-cli.ts'
import { quickDir } from '../../../helpers/quick-dir.ts'
import { makeSigner } from '../../../unit/engine/replication/forwarding/helpers.ts'
import { makeConfig, SIGNERS } from '../../../unit/storage/ledger/chain.ts'

const [networkId, ONE, TWO] = ['ab'.repeat(32), '01'.repeat(32), '02'.repeat(32)]
const SEQ = 1000
const [own, ann] = [makeSigner(), makeSigner()]
let logged: string[]
const log = pino({ level: 'warn' }, { write: (line) => logged.push(line) })
const pool = new ProposalPool({ networkId, signer: ann, log, inputBytes: () => 1000, fetch: async () => [] })

function vote(changes: Partial<Vote> = {}, network = networkId, signer = ann): Signed {
  const payload = voteBytes(network, { seq: SEQ, round: 0, kind: 'prevote', hash: ONE, ...changes })
  return signPayload(SIGNING_DOMAINS.vote, payload, signer)
}

function proposal(changes: Partial<ProposalDraft> = {}): Signed {
  const result = { status: 'ok', stateRoot: ONE, outputsRoot: ONE, configHash: ONE } as const
  const selection = { users: [], inputs: [] }
  return pool.create({ seq: SEQ, lcl: ONE, timeMs: 1, result, selection, approvals: [], ...changes }).whole.signed
}

let dir: string
let intake: GossipIntake

const among = (n: number, threshold = 67) => makeConfig(SIGNERS.slice(0, n), { threshold })

function restart(agreed = among(4), configAt = async () => agreed): void {
  const members = new Set([own.publicKey, ann.publicKey])
  const core = { tip: { seq: SEQ - 1 }, seq: SEQ, round: 0, members, hasPrevoteQuorum: () => false }
  intake = new GossipIntake({
    ...{ networkId, self: own.publicKey, maxGossipBytes: 100_000, pool, log, evidenceDir: dir },
    ...{ push: () => {}, isFull: () => false, onBehind: () => {} },
    evidenceChain: { agreed: () => agreed, configAt },
    core: core as unknown as GossipIntakeOptions['core']
  })
}

beforeEach(() => {
  const root = mkdtempSync(join(quickDir(), 'hp-evidence-'))
  dir = join(root, 'evidence')
  logged = []
  restart()
  return () => rmSync(root, { recursive: true })
})

const hearVote = (signed: Signed, proposals: string[] = []) =>
  intake.receive(encodeConsensusMessage({ type: 'vote', vote: { signed, proposals } }), ann.publicKey)
const hearPair = (seq = SEQ, second = proposal({ seq, timeMs: 2 })) =>
  intake.receive(encodeConsensusMessage({ type: 'evidence', first: proposal({ seq }), second }), ann.publicKey)
const untilSaved = (index = 0) => vi.waitUntil(() => intake.evidence.list().at(index)?.path, 20_000)

describe('a node', () => {
  it('keeps one file for each kind across a restart', async () => {
    hearVote(vote(), [ONE])
    for (const hash of [null, TWO]) hearVote(vote({ hash }))
    expect([hearPair(), hearPair(SEQ + 1)]).toEqual(['accept', 'ignore'])
    const paths = [await untilSaved(0), await untilSaved(1)]
    restart()
    expect(new Set(intake.evidence.list().map(({ path }) => path))).toEqual(new Set(paths))
    expect(readdirSync(dir)).toHaveLength(2)
    expect(paths.map((path) => verifyEvidence(JSON.parse(readFileSync(path, 'utf8')), networkId))).toEqual([
      { validator: ann.publicKey, kind: 'vote', seq: SEQ, step: 'prevote of round 0' },
      { validator: ann.publicKey, kind: 'proposal', seq: SEQ, step: `proposal on parent ${ONE}` }
    ])
  })

  it('keeps three incidents of a validator that never stops', async () => {
    for (let seq = 0; seq < 2000; seq += 100)
      intake.evidence.keep('vote', seq, [vote({ seq }), vote({ seq, hash: TWO })])
    await Promise.all([0, 1, 2].map((index) => untilSaved(index)))
    expect(intake.evidence.list().map(({ seq }) => seq)).toEqual([0, 300, 600])
  })

  it('keeps nothing that is forged, old, or no conflict', () => {
    const { signature } = vote({ round: 3 })
    for (const signed of [vote(), { ...vote(), signature }]) hearVote(signed)
    for (const step of [{ round: 1 }, { seq: SEQ + 1 }, { kind: 'precommit' as const }])
      hearVote(vote({ ...step, hash: TWO }))
    expect(hearVote({ ...vote({ hash: TWO }), signature })).toBe('reject')
    expect(hearPair(SEQ, { ...proposal({ timeMs: 2 }), signature })).toBe('reject')
    expect([hearPair(SEQ, proposal({ lcl: TWO })), hearPair(SEQ - 257), hearPair(SEQ + 257)]).toEqual([
      'ignore',
      'ignore',
      'ignore'
    ])
    expect(intake.evidence.list()).toEqual([])
  })

  it('stops reporting once the file is gone, until the validator equivocates again', async () => {
    hearPair()
    rmSync(await untilSaved())
    expect([hearPair(), hearPair(SEQ - 1), intake.evidence.list()]).toEqual(['ignore', 'ignore', []])
    hearPair(SEQ + 1)
    expect(await untilSaved()).toContain(`proposal-${SEQ + 1}`)
  })

  it.each([
    ['cannot be made', () => writeFileSync(dir, '')],
    [
      'is full',
      () => {
        mkdirSync(dir)
        for (let key = 0; key < 256; key++) writeFileSync(join(dir, `${String(key).padStart(64, '0')}-vote-1.json`), '')
      }
    ]
  ])('reports evidence whose folder %s, and saves it later', async (_name, block) => {
    block()
    restart()
    expect(hearPair()).toBe('accept')
    await vi.waitUntil(() => logged.join().includes('not saved yet'), 20_000)
    expect(intake.evidence.list().at(-1)).toMatchObject({ validator: ann.publicKey, path: null })
    rmSync(dir, { recursive: true })
    const later = performance.now() + 60_000
    const clock = vi.spyOn(performance, 'now').mockReturnValue(later)
    onTestFinished(() => clock.mockRestore())
    await intake.evidence.save()
    expect(readdirSync(dir)).toEqual([`${ann.publicKey}-proposal-${SEQ}.json`])
  })
})

describe('a pair that a restore explains', () => {
  const reportedAt = async (closedSeq: number) => {
    await vi.waitUntil(() => intake.evidence.list().every(({ path }) => path !== null), 20_000)
    await intake.evidence.review(closedSeq)
    return intake.evidence.list().flatMap(({ seq, state }) => (state === 'excused' ? [] : seq))
  }

  it.each([
    [2, 67],
    [3, 67],
    [5, 100]
  ])('is kept, and excused once %i validators have closed its ledger', async (n, threshold) => {
    restart(among(n, threshold))
    for (const hash of [ONE, TWO]) hearVote(vote({ hash }))
    expect([hearPair(), hearPair(), hearPair(SEQ + 1)]).toEqual(['accept', 'ignore', 'accept'])
    expect(await reportedAt(SEQ - 1)).toEqual([SEQ, SEQ, SEQ + 1])
    expect(await reportedAt(SEQ)).toEqual([SEQ + 1])
    restart(among(4), async () => among(n, threshold))
    expect([hearPair(), await reportedAt(SEQ + 1)]).toEqual(['ignore', []])
    const proven = readdirSync(dir).map((name) =>
      verifyEvidence(JSON.parse(readFileSync(join(dir, name), 'utf8')), networkId)
    )
    expect(proven).toHaveLength(3)
  })

  it.each([
    ['among four', among(4), async () => among(4)],
    ['of a lone validator', among(1), async () => among(1)],
    ['if its own ledger had four validators', among(3), async () => among(4)],
    ['while its config cannot be read', among(3), () => Promise.reject(new Error('damaged'))]
  ])('stays reported %s', async (_name, agreed, configAt) => {
    restart(agreed, configAt)
    hearPair()
    expect(await reportedAt(1e9)).toEqual([SEQ])
  })

  it.each([
    ['in every ledger', 1, 2],
    ['as rarely as restores would', 300, 32]
  ])('does not clear a validator that goes on signing twice %s', async (_name, step, excused) => {
    const signTwice = (seq: number) => intake.evidence.keep('vote', seq, [vote({ seq }), vote({ seq, hash: TWO })])
    restart(among(3))
    for (let count = 0; count < excused; count++) signTwice(SEQ + count * step)
    expect(await reportedAt(1e9)).toEqual([])
    restart(among(3))
    signTwice(SEQ + excused * step)
    expect(await reportedAt(1e9)).toEqual([SEQ + excused * step])
    const files = readdirSync(dir)
    restart(among(3))
    for (let count = 1; count < 100; count++) signTwice(count * 1e5)
    expect(await reportedAt(1e9)).toContain(SEQ + excused * step)
    expect(readdirSync(dir)).toEqual(expect.arrayContaining(files))
    expect(readdirSync(dir)).toHaveLength(step === 1 ? 34 : 35)
  })
})

describe('hp-p2p verify --evidence', { timeout: 60_000 }, () => {
  const against = (second: Signed) => formatEvidence('vote', [vote(), second])
  const TRUE = against(vote({ hash: TWO }))
  const verify = (content: string | Buffer, ...flags: string[]) => {
    writeFileSync(dir, content)
    return callCli(['verify', dir, '--network', networkId, ...flags])
  }

  it('names the key, also if the file was saved on Windows', async () => {
    const { code, stdout } = await verify(Buffer.from(`\ufeff${TRUE.replaceAll('\n', '\r\n')}`), '--evidence')
    expect([code, stdout]).toEqual([0, expect.stringContaining(ann.publicKey)])
    const json = JSON.parse((await verify(TRUE, '--evidence', '--json')).stdout)
    expect(json).toMatchObject({ proven: true, equivocation: { validator: ann.publicKey, seq: SEQ } })
  })

  it('is needed, so that evidence never passes for a receipt', async () => {
    expect(await verify(TRUE)).toMatchObject({ code: 3, stderr: expect.stringContaining('--evidence') })
  })

  it.each([
    ['one vote twice', against(vote()), 'do not conflict'],
    ['two rounds', against(vote({ round: 1 })), 'do not conflict'],
    ['two ledgers', against(vote({ seq: 1 })), 'do not conflict'],
    ['a prevote and a precommit', against(vote({ kind: 'precommit' })), 'do not conflict'],
    ['two parents', formatEvidence('proposal', [proposal(), proposal({ lcl: TWO })]), 'do not conflict'],
    ['two networks', against(vote({}, TWO)), 'another network'],
    ['two keys', against(vote({ hash: TWO }, networkId, own)), 'signature is wrong'],
    ['the wrong kind', TRUE.replace('"vote"', '"proposal"'), 'signature is wrong'],
    ['an added claim', TRUE.replace('{', '{"firm": "Acme",'), 'edited'],
    ['half a file', TRUE.slice(0, 300), 'cut off']
  ])('refuses %s', async (_name, text, reason) => {
    expect(await verify(text, '--evidence')).toMatchObject({ code: 1, stderr: expect.stringContaining(reason) })
  })
})
