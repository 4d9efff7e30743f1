import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { genesisLedger, outputsRootOf } from '../../../src/base/codec/index.ts'
import { blake3 } from '../../../src/base/crypto/index.ts'
import type { AgreedResult } from '../../../src/base/model/index.ts'
import { type ReplayReport, replayLedgers } from '../../../src/cli/debug/replay/replay.ts'
import { contractPaths, createContractDir, loadConfig } from '../../../src/config/index.ts'
import { exportDirectory } from '../../../src/operator/backup/index.ts'
import { LedgerStore } from '../../../src/storage/ledger/store.ts'
import { hashState } from '../../../src/storage/state/index.ts'
import { makeDir } from '../../../src/storage/state/tree/directory.ts'
import { makeFile, rootOf } from '../../../src/storage/state/tree/tree.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { installScriptContract } from '../../helpers/hotpocket-script.ts'
import { writeFiles } from '../../unit/cli/debug/helpers.ts'
import { outputsOf, USER } from '../../unit/engine/replication/execution-rig.ts'
import { certify, GENESIS, input, log, makeLedger } from '../../unit/storage/ledger/chain.ts'

const ADDER = `#!/bin/sh
read word <&5; read sum < state/sum
case $word in fail) echo gave up >&2; exit 3;; talk) echo hello >&4; word=0;; clock) echo $sum $(date +%s%N) > state/sum; exit;; esac
echo $((sum + word)) > state/sum; echo $((sum + word)) >&6
`
const PYTHON_ADDER = `import json, os, sys
(source, target), = json.load(sys.stdin)["user"].values()
total = int(open("state/sum").read()) + int(os.read(source, 99))
for place in "state/sum", target:
    with open(place, "w") as file: print(total, file=file)
`

/** An input, and what the validators signed as its result. */
interface Claim {
  input: string
  sum: number
  output?: string
  status?: AgreedResult['status']
}

/** Makes a stopped node whose properly signed chain holds these claims. It has checkpoints of the given ledgers. */
async function forge(claims: Claim[], checkpoints = [1]): Promise<string> {
  const dir = join(await makeTempDir(), 'node')
  await createContractDir(dir)
  writeFiles(dir, { 'bin/contract': ADDER, 'bin/adder.py': PYTHON_ADDER }, 0o755)
  const stateAt = async (sum: number, seq: number) => {
    if (checkpoints.includes(seq)) writeFiles(dir, { [`hist/checkpoints/${seq}-4096/sum`]: `${sum}\n` })
    const content = Buffer.from(`${sum}\n`)
    return rootOf(await makeDir([['sum', makeFile(false, content.length, blake3(content))]]))
  }
  const genesis = { ...GENESIS, stateRoot: await stateAt(0, 1) }
  const store = await LedgerStore.open(contractPaths(dir).ledgers, { log })
  await store.putGenesis(genesis)
  let ledger = genesisLedger(genesis)
  let result: Partial<AgreedResult> = {}
  for (const { input: text, sum, output = `${sum}\n`, status = 'ok' } of [...claims, { input: '0', sum: 0 }]) {
    ledger = makeLedger(ledger, { users: [USER], inputs: [input(USER, `${text}\n`)], result })
    await store.append(ledger, certify(ledger), { sync: false })
    const outputs = status === 'ok' ? outputsOf(output) : []
    await store.putOutputs(ledger.header.seq, outputs)
    result = { status, stateRoot: await stateAt(sum, ledger.header.seq + 1), outputsRoot: outputsRootOf(outputs) }
  }
  await store.close()
  writeFiles(dir, { 'state/sum': '0\n' })
  return dir
}

const counting = (length: number): Claim[] => Array.from({ length }, (_, index) => ({ input: '1', sum: index + 1 }))

async function replay(...args: string[]): Promise<ReplayReport> {
  const { code, stdout, stderr } = await callCli(['replay', ...args, '--json'])
  if (stdout === '') throw new Error(stderr)
  const report = JSON.parse(stdout) as ReplayReport
  expect(code).toBe(report.ok ? 0 : 1)
  return report
}

describe('replay of a signed chain', () => {
  it('finds the one altered output among 1,000 ledgers, which `ledger verify` accepts', {
    timeout: 600_000
  }, async () => {
    const dir = await forge(counting(1000).with(616, { input: '1', sum: 617, output: '671\n' }))
    expect((await callCli(['ledger', 'verify', dir])).code).toBe(0)
    const { code, stdout } = await runCli(['replay', dir], 500_000)
    expect(code).toBe(1)
    expect(stdout.trimEnd().split('\n')).toEqual([
      'ledger 617 gave another result than the agreed one',
      `  the output for user ${USER} differs at byte 1, line 1`,
      '    the replay: "617\\n"',
      '    agreed:     "671\\n"',
      'ledgers 1 to 1000:',
      '  999 ledgers gave the agreed result',
      '  1 ledger gave another result than the agreed one'
    ])
  })

  it('confirms neither void ledgers, nor party line runs, nor what follows an altered state', async () => {
    const claims: Claim[] = [
      { input: 'fail', sum: 0, status: 'failed' },
      { input: '5', sum: 0, status: 'void' },
      { input: '5', sum: 0, status: 'failed' },
      { input: 'talk', sum: 0, output: 'heard from others' },
      { input: '1', sum: 50, output: '1\n' },
      { input: '1', sum: 51 },
      { input: '1', sum: 52 },
      { input: '1', sum: 99, status: 'void' }
    ]
    const dir = await forge(claims, [1, 7])
    const { counts, findings } = await replay(dir)
    expect(counts).toEqual({ failed: 1, void: 1, notFailed: 1, partyLine: 1, differs: 2, noState: 1, same: 1 })
    expect(findings.find(({ seq }) => seq === 5)?.lines.join()).toContain('the replay changed state/sum')
    expect(await replay(dir, '--seq', '1')).toMatchObject({ ok: true, printed: 'gave up' })
    expect(await replay(dir, '--seq', '6')).toMatchObject({ ok: false, findings: [{ seq: 5 }] })
  })

  it("looks for the cause of a void ledger, with that ledger's input and state", async () => {
    const dir = await forge([
      ...counting(2),
      ...['clock', '5'].map((input) => ({ input, sum: 2, status: 'void' as const }))
    ])
    const linesOf = async (seq: string) => (await replay(dir, '--seq', seq)).findings[0]?.lines.join('\n')
    expect(await linesOf('3')).toMatch(/different results in two .*depends on: .*state\/sum differs.*one: +"2 \d/s)
    expect(await linesOf('4')).toMatch(/the same result in two .*\nnot checked: the versions/)
  })

  it('passes over a damaged checkpoint, takes a state from the operator, and says what it lacks', async () => {
    const dir = await forge(counting(6), [3, 5])
    writeFiles(dir, { 'hist/checkpoints/5-4096/sum': 'damaged', '../first/sum': '0\n' })
    const [first, kept] = [join(dir, '../first'), join(dir, '../kept')]
    expect(await replay(dir)).toMatchObject({ ok: true, from: 3, to: 6 })
    expect((await replay(dir, '--from', '5', '--to', '6', '--keep', kept)).counts).toEqual({ same: 2 })
    expect(readFileSync(join(kept, 'state/sum'), 'utf8')).toBe('6\n')
    expect((await replay(dir, '--state', first)).counts).toEqual({ same: 6 })
    await expect(replay(dir, '--seq', '2', '--state', first)).rejects.toThrow('but ledger 2 ran on')
    await expect(replay(dir, '--seq', '2')).rejects.toThrow('a replay can start at ledger 3')
    await expect(replay(dir, '--seq', '7')).rejects.toThrow('ledger 7 is the newest, and only the next ledger')
    await expect(replay(dir, '--seq', '8')).rejects.toThrow('ledger 8 is not here yet: ledgers 1 to 6')
    await expect(replay(dir, '--keep', kept)).rejects.toThrow('already exists')
    for (const wrong of ['--shell', '--from 4 --to 3', '--seq 1 --to 2']) {
      expect((await callCli(['replay', dir, ...wrong.split(' ')])).code).toBe(2)
    }
  })

  it('starts later when the node prunes the first ledgers meanwhile', async () => {
    const dir = await forge(counting(4), [1, 3, 5])
    let first = 1
    const openSource = async () => ({
      first,
      tip: 5,
      rootAt: async (seq: number) => (await hashState(join(dir, `hist/checkpoints/${seq}-4096`))).root,
      export: async (path: string, range: { from: number }) => {
        first = 3
        if (range.from < first) throw new Error('pruned')
        await exportDirectory(dir, path, range)
      }
    })
    const task = { workDir: await makeTempDir(), onProgress: () => {}, signal: new AbortController().signal }
    const report = await replayLedgers({ ...task, config: await loadConfig(dir), openSource })
    expect(report).toMatchObject({ from: 3, counts: { same: 2 } })
  })

  it('hands a ledger to pdb and to a shell', async () => {
    const args = ['replay', await forge(counting(3)), '--seq', '3']
    const commands = 'until 4\np total * 111\ncontinue\nquit\n'
    const pdb = await runCli([...args, '--exec', 'python3 -m pdb bin/adder.py'], undefined, commands)
    expect(pdb.stdout).toMatch(/\(Pdb\) 333\n.*ledger 3 gave the agreed result/s)
    const shell = await runCli([...args, '--shell'], undefined, 'cat state/sum; run-contract; cat state/sum\n')
    expect(shell.stdout).toMatch(/^2\n3\nledger 3 gave the agreed result/)
  })
})

describe('replay of a real node', () => {
  it('confirms every ledger from the start across a deployed program, running and stopped', async () => {
    const cluster = await Cluster.create({ nodes: 1, contract: 'unsteady.sh' })
    const { dir } = cluster.node(0)
    writeFiles(dir, { 'state/seen': 'genesis\n' })
    await cluster.startAll()
    const user = await cluster.connect(0)
    expect(await user.ask('first\n')).toBe('2\n')
    expect(await callCli(['deploy', dir, 'test/fixtures/contracts/echo.sh'])).toMatchObject({ code: 0 })
    await cluster.waitUntil('the new program', async () => /again/i.test(await user.ask('again\n')))
    await cluster.waitUntilSettled()
    expect(await replay(dir)).toMatchObject({ ok: true, from: 1, findings: [] })
    await cluster.stopAll()
    expect(await replay(dir)).toMatchObject({ ok: true, from: 1, findings: [] })
    expect(readdirSync(join(dir, 'hist')).join()).not.toContain('replay')
    const { programs } = contractPaths(dir)
    for (const name of readdirSync(programs)) if (name.length === 64) rmSync(join(programs, name), { recursive: true })
    expect((await replay(dir)).counts.noProgram).toBeGreaterThan(0)
  })

  it('confirms a HotPocket contract that changes its config, and finds its random output and setting', async () => {
    const config = { interface: 'hotpocket', unsignedinputs: 'on', hpport: 0, binary: 'node', binargs: 'index.cjs' }
    const cluster = await Cluster.create({ nodes: 1, contract: 'echo.sh', config })
    const { dir } = cluster.node(0)
    installScriptContract(join(dir, 'state'))
    await cluster.startAll()
    const user = await cluster.connect(0)
    await user.ask('await ctx.updateConfig({ ...(await ctx.getConfig()), version: "2.0" }); return ctx.contractId')
    expect(await user.ask('return (await ctx.getConfig()).version')).toContain('2.0')
    await user.ask('return Math.random()')
    await user.ask(
      'await ctx.updateConfig({ ...(await ctx.getConfig()), version: String(Math.random()) }); return "set"'
    )
    await cluster.waitUntilSettled()
    await cluster.stopAll()
    const { from, findings } = await replay(dir)
    expect([from, findings.length]).toEqual([1, 2])
    expect([findings[1]?.verdict, findings[1]?.lines[0]]).toEqual(['differs', 'patch.cfg differs in version'])
    expect(findings[0]?.lines[1]).toMatch(/the replay: .*0\.\d+/)
    const file = join(cluster.dir, 'ledgers.hpl')
    await callJson(['ledger', 'export', dir, file])
    const { fullNetworkId } = await callJson<{ fullNetworkId: string }>(['ledger', 'verify', file])
    const audited = await replay(file, '--network', fullNetworkId)
    expect(audited.findings.map(({ seq }) => seq)).toEqual(findings.map(({ seq }) => seq))
    expect(await replay(dir, '--to', `${findings[0]!.seq - 1}`, '--exec', 'node index.cjs')).toMatchObject({ ok: true })
  })
})
