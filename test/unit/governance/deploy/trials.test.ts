import { appendFileSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { AgreedResult, ConsensusConfig, Ledger } from '../../../../src/base/model/index.ts'
import { ORIGINAL_PROGRAM } from '../../../../src/consensus/approvals.ts'
import { Approvals } from '../../../../src/governance/approvals.ts'
import { readDeployments, selectKept } from '../../../../src/governance/deploy/history.ts'
import { Trials, type TrialsOptions } from '../../../../src/governance/deploy/trials.ts'
import type { LedgerStore } from '../../../../src/storage/ledger/index.ts'
import { quickDir } from '../../../helpers/quick-dir.ts'
import { hashOf, makeConfig } from '../../consensus/helpers.ts'

const [A, B] = [hashOf('a'), hashOf('b')]
const FIRST = makeConfig(1)

/** A chain whose ledgers all change the config, and the parts of a node that can be started on it again and again. */
function rig() {
  const dir = mkdtempSync(join(quickDir(), 'trials-'))
  onTestFinished(() => rmSync(dir, { recursive: true }))
  mkdirSync(join(dir, 'log'))
  const metas = new Map<string, Uint8Array>()
  const all: Ledger[] = []
  const chain = { agreed: FIRST }
  const ledgers = {
    getMeta: async (name: string) => metas.get(name) ?? null,
    putMeta: async (name: string, value: Uint8Array) => void metas.set(name, value),
    milestoneSeqs: () => all.map(({ header }) => header.seq),
    header: async (seq: number) => all[seq - 1]?.header,
    configAt: async (seq: number) => all[seq - 2]?.config
  } as unknown as LedgerStore
  const append = (fields: Partial<ConsensusConfig>, status: AgreedResult['status'] = 'ok') => {
    chain.agreed = { ...FIRST, ...fields }
    all.push({ header: { seq: all.length + 1, result: { status } }, config: chain.agreed } as Ledger)
    return all.at(-1) as Ledger
  }
  const start = async () => {
    const approvals = await Approvals.load(ledgers, chain.agreed)
    const options = { config: { dir }, ledgers, chain, approvals, log: pino({ level: 'silent' }) }
    const trials = await Trials.open(options as unknown as TrialsOptions)
    const approve = async (hash: string) => {
      await trials.noteApproval()
      await approvals.add({ kind: 'program', hash }, chain.agreed)
    }
    const follow = async (ledger: Ledger) => {
      trials.ledgerClosed(ledger)
      await approvals.ledgerClosed(ledger)
    }
    return { approvals, trials, approve, follow }
  }
  const print = (text: string) => appendFileSync(join(dir, 'log', 'contract.stderr.log'), text)
  return { ledgers, append, start, print }
}

const TRIAL_OF_A = { program: A, fallback: ORIGINAL_PROGRAM }

describe('an approval of a program that then fails', () => {
  it('is gone on a node that has skipped both ledgers', async () => {
    const { append, start } = rig()
    await (await start()).approve(A)
    expect((await start()).approvals.own).toHaveLength(1)
    append(TRIAL_OF_A)
    append({}, 'failed')
    expect((await start()).approvals.own).toEqual([])
  })

  it('is gone on a node that has crashed at each of them', async () => {
    const { append, start } = rig()
    await (await start()).approve(A)
    append(TRIAL_OF_A)
    await start()
    append({}, 'failed')
    expect((await start()).approvals.own).toEqual([])
  })

  it('can be given again, and then outlives a restart', async () => {
    const { append, start } = rig()
    const node = await start()
    await node.approve(A)
    await node.follow(append(TRIAL_OF_A))
    await node.follow(append({}, 'failed'))
    expect(node.approvals.own).toEqual([])
    await node.approve(A)
    expect((await start()).approvals.own).toEqual([{ kind: 'program', hash: A }])
  })

  it('does not take with it the approval of a correction during the trial', async () => {
    const { append, start } = rig()
    const node = await start()
    await node.follow(append(TRIAL_OF_A))
    await node.approve(B)
    await node.follow(append({}, 'failed'))
    for (const { approvals } of [node, await start()]) expect(approvals.own).toEqual([{ kind: 'program', hash: B }])
  })
})

describe('a deploy that was undone', () => {
  it('is explained by its own last words, across restarts and until the next deploy', async () => {
    const { append, start, print } = rig()
    const node = await start()
    print('words of the old program\n')
    const trial = append(TRIAL_OF_A)
    await node.follow(trial)
    await node.trials.watch(trial, async () => {
      print('no such column\nthe end\n')
      return { reason: 'exit code 1' }
    })
    expect(node.trials.undone).toBeNull()
    await node.follow(append({}, 'failed'))
    const undone = { hash: A, seq: 1, result: 'failed', reason: 'exit code 1', printed: ['no such column', 'the end'] }
    for (const { trials } of [node, await start()]) expect(trials.undone).toEqual(undone)
    await node.follow(append({ ...TRIAL_OF_A, program: B }))
    expect(node.trials.undone).toBeNull()
    await node.follow(append({}, 'void'))
    for (const { trials } of [node, await start()])
      expect(trials.undone).toEqual({ hash: B, seq: 3, result: 'void', reason: null, printed: [] })
  })

  it('never pushes a program that worked out of the store', async () => {
    const { append, ledgers } = rig()
    append(TRIAL_OF_A)
    append({ program: A })
    append({ program: B, fallback: A })
    append({ program: B })
    for (let count = 0; count < 20; count++) {
      append({ program: hashOf(`broken ${count}`), fallback: B })
      append({ program: B }, 'failed')
    }
    append({ program: hashOf('on trial'), fallback: B })
    const deployments = await readDeployments(ledgers)
    const trials = deployments.map(({ trial }) => trial)
    expect([...trials.slice(0, 5), trials.at(-1)]).toEqual([
      undefined,
      'passed',
      'passed',
      'failed',
      undefined,
      'running'
    ])
    expect(selectKept(deployments, 1000)).toEqual([ORIGINAL_PROGRAM, A, B, hashOf('on trial')])
  })
})
