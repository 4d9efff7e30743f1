import { ClassicLevel } from 'classic-level'
import { expect, it } from 'vitest'
import { contractPaths } from '../../../src/config/index.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { Section } from '../../helpers/manual.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { Rehearsal } from '../../helpers/rehearsal.ts'
import { Talker } from '../../helpers/talker.ts'
import { warningsOf } from '../../helpers/warnings.ts'

const cluster = await Cluster.start({ nodes: 1, contract: 'obedient.sh', config: { history: 'full', restrict: true } })
const net = new Rehearsal(cluster)

it('the removal of the last validator with some answers warns, and its advice brings them back', async () => {
  const old = net.running[0] as NodeProcess
  const user = await cluster.connect(0)
  const talker = new Talker(user, 'early', 0)
  await cluster.waitUntil('answers', () => talker.answered.size >= 5)
  await talker.stop()
  await user.close()
  const manual = new Section('Add and remove validators')
  const invitation = (await manual.run('hp-p2p invite mynode', { mynode: old.dir })).trim()
  const heir = await net.join(manual, 'hp-p2p join newnode <invitation>', { '<invitation>': invitation })
  await net.expectAllVote(2)
  const isSafe = async () => (await adminRequest(heir.dir, `/v1/unl/removals/${old.publicKey}`)).notes.length === 0
  await cluster.waitUntil('a removal without a warning', isSafe)

  // What the heir cannot report, it may lack.
  await heir.stop()
  const { stderr } = await callCli(['unl', 'remove', old.dir, old.publicKey, '--force'])
  expect(stderr).toMatch(/^warning: history may be lost: .* between 1 and .*peers admit/)
  expect(stderr.match(/history may be lost/g)).toHaveLength(1)
  await heir.start()
  await net.expectAllVote(2)
  expect((await callCli(['unl', 'remove', heir.dir, old.publicKey, '--wait'])).stdout).toContain('in force')

  await heir.stop()
  const level = new ClassicLevel(contractPaths(heir.dir).ledgers)
  await level.clear({ gt: '/outputs/', lt: '/outputs0' })
  await level.close()
  const missing = /the answers and events of \d+ ledgers between/
  const report = async (...command: string[]) => (await callCli([...command, heir.dir])).stdout.replace(/\s+/g, ' ')
  for (const command of [['doctor'], ['ledger', 'verify']]) expect(await report(...command)).toMatch(missing)
  await heir.start()
  await heir.waitFor('a warning', (status) => missing.test(warningsOf(status).join()))
  for (const command of ['status', 'doctor']) expect(await report(command)).toMatch(missing)

  await callCli(['peers', 'admit', heir.dir, old.publicKey])
  await heir.waitFor('the answers', (status) => !missing.test(warningsOf(status).join()) && status.outputsAwaited === 0)
  expect(await report('ledger', 'verify')).toMatch(/are sound(?!.*Missing)/)
}, 600_000)
