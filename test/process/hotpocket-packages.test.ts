import { join } from 'node:path'
import { beforeAll, expect, it } from 'vitest'
import { adminRequest } from '../../src/operator/admin-api/index.ts'
import { runCli } from '../helpers/cli.ts'
import { Cluster } from '../helpers/cluster.ts'
import { installScriptContract } from '../helpers/hotpocket-script.ts'
import { HotPocketUser } from '../helpers/hotpocket-user.ts'
import { findFreePort, HOST } from '../helpers/ports.ts'

const hpport = await findFreePort()
const url = `wss://${HOST}:${hpport}`
const config = { interface: 'hotpocket', binary: '/usr/bin/node', binargs: ['index.cjs'], hpport, readtimeout: 60_000 }
const cluster = await Cluster.create({ nodes: 1, contract: 'echo', config })
installScriptContract(join(cluster.node(0).dir, 'state'))
beforeAll(() => cluster.startAll())

it("HotPocket's client gets the values that HotPocket's contract library sends, and reads what it wrote", async () => {
  const user = await HotPocketUser.connect(url)
  const { outputs } = await user.ask(
    'fs.writeFileSync("note", "kept"); await user.send({ a: [1] }); await user.send("é"); return 42'
  )
  expect(outputs).toEqual([{ a: [1] }, 'é', 42])
  expect(await user.read('return [ctx.readonly, fs.readFileSync("note", "utf8")]')).toEqual([true, 'kept'])
  await cluster.waitUntilSettled()
  const { dir } = cluster.node(0)
  const ledger = (await adminRequest(dir, '/v1/ledgers?count=1000')).find(({ inputs }) => inputs > 0)
  const shown = await adminRequest(dir, `/v1/ledgers/${ledger?.seq}`)
  expect(shown.outputs?.firstOutputs.map(({ preview }) => preview)).toEqual([
    '{"a":[1]}',
    expect.stringContaining('é'),
    '42'
  ])
})

it("a proof covers several messages, and the prototype's users get them one by one", async () => {
  const listener = await cluster.connect(0)
  const trustedServerKeys = [`ed${cluster.node(0).publicKey}`]
  const user = await HotPocketUser.connect(url, { protocol: 'bson', trustedServerKeys })
  await cluster.waitUntil('a ledger with both users', async () => {
    const { outputs } = await user.ask(
      'for (const each of ctx.users.list()) for (const n of [1, 2]) await each.send(n)'
    )
    expect(outputs.map(String)).toEqual(['1', '2'])
    return listener.text.startsWith('12')
  })
})

it('`hp-p2p client` sends and reads, and names the way around a self-signed certificate', async () => {
  const client = (...args: string[]) => runCli(['client', url.replace('wss', 'ws'), '--timeout', '60', ...args])
  expect(await client('--send', 'return 6 * 7')).toMatchObject({ code: 0, stdout: '42\n' })
  expect(await client('--read', 'return ctx.readonly')).toMatchObject({ code: 0, stdout: 'true\n' })
  expect((await runCli(['client', url, '--send', '1'])).stderr).toContain('takes ws:// too')
})

it('the version and the limits in patch.cfg reach the users', async () => {
  const user = await HotPocketUser.connect(url)
  await user.ask(`const config = await ctx.getConfig()
    config.version = '2.0'
    config.round_limits.user_input_bytes = 500
    await ctx.updateConfig(config)
    return true`)
  const later = await HotPocketUser.connect(url, { contractVersion: '2.0' })
  expect((await later.submit(' '.repeat(501))).reason).toBe('round_inputs_overflow')
})
