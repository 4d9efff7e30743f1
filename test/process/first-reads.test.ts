import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { Cluster } from '../helpers/cluster.js'

const LONG_MS = 600_000
const REFUSAL = 'the state is not migrated yet: read again after the next ledger'

it('a new network answers reads before its first ledger, and holds those that need a migration', async () => {
  const config = { reads: 'on', readtimeout: LONG_MS }
  const cluster = await Cluster.create({ nodes: 2, contract: 'shell.sh', config })
  const logs = join(cluster.node(0).dir, 'log')
  const logged = () =>
    readdirSync(logs, { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('stderr.log'))
      .map((name) => readFileSync(join(logs, name), 'utf8'))
      .join('')
  await cluster.node(0).start()
  await cluster.waitUntil('the port for users', () => cluster.connect(0).then(Boolean, () => false))
  const { client } = await cluster.connect(0)
  const read = async (script: string) => (await client.readRaw(script, { timeoutMs: LONG_MS })).text as string
  const genesis = JSON.parse(await read('echo "$list"')).lcl

  const held = read(`if [[ $list == *${genesis}* ]]; then echo refused >&2; echo '${REFUSAL}'; else echo migrated; fi`)
  await cluster.waitUntil('the refusal', () => logged().includes('refused'))
  await cluster.node(1).start()
  expect(await held).toBe('migrated\n')
})
