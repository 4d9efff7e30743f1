import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { Cluster } from '../../helpers/cluster.ts'
import { installScriptContract } from '../../helpers/hotpocket-script.ts'
import { joinBy } from '../../helpers/join.ts'

const CONFIG = {
  ...{ interface: 'hotpocket', unsignedinputs: 'on', hpport: 0, threshold: 80, contractkey: true, patchsalt: 'secret' },
  ...{ binary: '/usr/bin/node', binargs: 'index.cjs', patch: { environment: { STAGE: 'first' } } }
}

const update = (change: string) =>
  `const config = await ctx.getConfig(); ${change}; await ctx.updateConfig(config); return 1`

it('a hotpocket contract changes its config, and makes a joined node a validator', async () => {
  const cluster = await Cluster.create({ nodes: 1, contract: 'echo.sh', config: CONFIG })
  const first = cluster.node(0)
  installScriptContract(join(first.dir, 'state'))
  await cluster.startAll()
  const user = await cluster.connect(0)
  const ask = async (script: string) => JSON.parse(await user.ask(script))

  expect(await ask('return process.env')).toEqual({ STAGE: 'first' })
  await ask(update(`config.environment = { STAGE: 'second' }; config.consensus.threshold = 10`))
  const settings = 'return [process.env.STAGE, (await ctx.getConfig()).consensus.threshold]'
  expect(await ask(settings)).toEqual(['second', 67])
  await ask(`fs.writeFileSync('kept', 'yes'); await user.send(1); process.exit(1)`)

  const joined = await joinBy(cluster, 'joined', ['--hpport', '0'])
  const { dir, publicKey } = joined
  await joined.start()
  await cluster.waitUntil('the state', () => existsSync(join(dir, 'state/kept')))
  await ask(update(`config.unl.push('ed${publicKey}')`))
  await joined.waitFor('its new role', ({ role }) => role === 'validator')

  // Both nodes are needed from here on, and only the first has leave to hand out its key.
  expect(await ask(settings)).toEqual(['second', 67])
  const keyLengths = await ask(`const heard = []
    await ctx.unl.send(String(ctx.privateKey.length))
    await new Promise((done) => ctx.unl.onMessage((_, data) => heard.push(Number(data)) === 2 && done()))
    return heard.sort()`)
  expect(keyLengths).toEqual([0, 130])
  const said = joined.log().map(({ msg }) => msg)
  expect(said).toContainEqual(expect.stringContaining('empty private_key'))
  expect(said).not.toContainEqual(expect.stringContaining('not what this network began with'))
})
