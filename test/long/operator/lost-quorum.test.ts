import { readdirSync } from 'node:fs'
import { cp, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { RecoveryReport } from '../../../src/node/index.ts'
import type { DoctorReport } from '../../../src/operator/admin-api/index.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { addressOf, joinBy } from '../../helpers/join.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { readState } from '../../helpers/state-files.ts'
import { warningsOf } from '../../helpers/warnings.ts'

const failsWith = (words: string) => ({ code: 1, stderr: expect.stringContaining(words) })

async function ask(node: NodeProcess, input: string, recoveries: string[]): Promise<string> {
  const flags = recoveries.flatMap((hash) => ['--recovery', hash])
  const { stdout, stderr } = await runCli(['client', node.userUrl, '--send', input, '--timeout', '100', ...flags])
  return stdout + stderr
}

async function expectTold(node: NodeProcess, words: string): Promise<void> {
  await node.waitFor('the words', (status) => warningsOf(status).some((warning) => warning.endsWith(words)))
  const { checks } = JSON.parse((await callCli(['doctor', node.dir, '--json'])).stdout) as DoctorReport
  expect(JSON.stringify(checks.filter(({ name }) => name === 'recovery'))).toContain(words)
  expect(node.hasLogged(new RegExp(`refuses us.*${words}$`))).toBe(true)
}

it('the survivors of a lost quorum continue the chain, for those who name the recovery', {
  timeout: 600_000
}, async () => {
  const cluster = await Cluster.start({ contract: 'obedient.sh' })
  const [newest, behind, lost] = [cluster.node(0), cluster.node(1), cluster.node(2)]
  const others = [lost, cluster.node(3)]
  const user = await cluster.connect(0)
  await user.ask('note one\n')
  await behind.stop()
  await user.ask('note two\n')

  // Two validators go while a ledger is executed, so that no ledger agrees on its result.
  user.send('store 20\nnote pending\n')
  await cluster.waitUntil('the execution', () => readdirSync(join(newest.dir, 'state')).length > 1)
  const { seq } = await newest.waitFor('an answer', () => true)
  await Promise.all(others.map((node) => node.kill()))
  await newest.waitFor('its result', ({ lastExecution }) => (lastExecution?.seq ?? 0) >= seq)
  await newest.stop()

  // The lost validators get later ledgers, which the survivor's disk never sees.
  await cp(newest.dir, `${newest.dir}.copy`, { recursive: true })
  for (const node of [newest, ...others]) await node.start()
  await cluster.waitUntilReady()
  await (await cluster.connect(2)).ask('note abandoned\n')
  await cluster.stopAll()
  await rm(newest.dir, { recursive: true })
  await rename(`${newest.dir}.copy`, newest.dir)

  const unl = ['--unl', `${newest.publicKey},${behind.publicKey}`]
  const { recovery, lastSeq } = await callJson<RecoveryReport>(['recover', newest.dir, ...unl])
  const accept = ['--accept', recovery]
  expect(await callCli(['recover', behind.dir, ...unl, ...accept])).toMatchObject(failsWith('leave out --unl'))
  const numbered = `${lastSeq + 1}:${recovery}`
  expect(await callCli(['recover', newest.dir, ...unl, ...accept])).toMatchObject({
    code: 0,
    stdout: expect.stringContaining(`--recovery ${numbered}\n`)
  })
  for (const node of [newest, behind]) await node.start()
  await expectTold(behind, `--accept ${recovery}`)
  await cluster.stopAll()

  // The other survivor first meets a node that accepts the recovery too, but has the abandoned ledgers.
  for (const node of [behind, lost]) {
    await callJson(['recover', node.dir, ...accept])
    await node.start()
  }
  await behind.waitFor('that node', ({ quorum }) => quorum.present === 2)
  await newest.start()
  await expectTold(lost, `--accept ${recovery} --discard`)
  for (const node of [newest, behind]) await node.waitFor('ledgers', (now) => now.seq > lastSeq + 1)
  expect(await ask(behind, 'note refused', [])).toContain(`SEQ:${recovery}`)
  expect(await ask(behind, 'note after', [numbered])).toBe('noted after\n')

  await lost.stop()
  expect(await callCli(['ledger', 'verify', lost.dir, '--recovery', numbered])).toMatchObject(failsWith('abandoned'))
  await callJson(['recover', lost.dir, '--accept', numbered, '--discard'])
  await lost.start()

  const refused = await runCli(['join', join(cluster.dir, 'refused'), await addressOf(newest), '--no-start'])
  expect(refused).toMatchObject(failsWith(`--recovery ${recovery}`))
  const network = (await newest.waitFor('its status', () => true)).fullNetworkId as string
  const joined = await joinBy(cluster, 'joined', ['--network', network, '--recovery', recovery])
  await joined.start()
  const running = [newest, behind, lost, joined]
  for (const node of running)
    await node.waitFor('the recovery', (now) => now.sync === 'synced' && now.seq > lastSeq + 1)
  await cluster.waitUntilSettled()
  for (const node of running) {
    expect(readState(join(node.dir, 'state')).get('notes')).toBe('one\ntwo\npending\nafter\n')
    expect((await node.peers()).filter(({ bannedUntilMs }) => bannedUntilMs !== null)).toEqual([])
  }

  const file = join(cluster.dir, 'ledgers.hpl')
  await callJson(['ledger', 'export', joined.dir, file])
  expect(await callCli(['ledger', 'verify', file])).toMatchObject(failsWith(`--recovery ${recovery}`))
  const report = { ok: true, recoveries: [{ seq: lastSeq + 1, hash: recovery }] }
  expect(await callJson(['ledger', 'verify', file, '--recovery', recovery])).toMatchObject({ ...report, first: 1 })
  const [backup, restored] = [join(cluster.dir, 'node.hpb'), join(cluster.dir, 'restored')]
  await callJson(['backup', behind.dir, backup])
  await callJson(['restore', backup, restored])
  expect(await callJson(['ledger', 'verify', restored])).toMatchObject(report)

  // The second survivor is lost too.
  for (const node of [behind, lost, joined]) await node.stop()
  await newest.waitFor('its last execution', (now) => now.lastExecution?.seq === now.seq)
  await newest.stop()
  const alone = ['recover', newest.dir, '--unl', newest.publicKey]
  const second = (await callJson<RecoveryReport>(alone)).recovery
  await callJson([...alone, '--accept', second])
  await newest.start()
  await newest.waitFor('ledgers', ({ sync }) => sync === 'synced')
  expect(await ask(newest, 'count', [recovery])).toContain(`SEQ:${second}`)
  expect(await ask(newest, 'count', [recovery, second])).toContain('SEQ:HASH')
  const { recoveries } = await adminRequest(newest.dir, '/v1/recoveries')
  expect(recoveries).toEqual([numbered, expect.stringContaining(`:${second}`)])
  expect(await ask(newest, 'count', recoveries)).toBe('4 notes\n')
})
