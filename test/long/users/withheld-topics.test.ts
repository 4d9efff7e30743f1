import { execFile } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { HotPocketClient } from '../../../src/client/node.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { runCli } from '../../helpers/cli.ts'
import { NEEDS_PYTHON } from '../../helpers/needs.ts'
import { ProjectNetwork } from '../../helpers/project-network.ts'
import { findPython } from '../../helpers/python.ts'

const REMEDY = /only integrations get the events on orders\/\*.*"publicevents"/

async function startWith(call: string, lists: object) {
  const network = await ProjectNetwork.create()
  const contract = `import { serve } from './hp-contract.mjs'\nserve(({ user }, ledger) => { ${call} })`
  await writeFile(join(network.project, 'bin/contract.mjs'), contract)
  const path = join(network.project, 'contract.json')
  await writeFile(path, JSON.stringify({ ...JSON.parse(await readFile(path, 'utf8')), ...lists }))
  const node = await network.start(await network.found('node'))
  const { fullNetworkId, publicKey } = await adminRequest(node.dir, '/v1/status')
  const verified = { network: fullNetworkId as string, validators: [publicKey], trust: [] }
  return { url: node.userUrl, key: join(network.dir, 'user.key'), verified }
}

const { url, key, verified } = await startWith("ledger.emit('orders/placed'); ledger.emitTo([user], 'bills')", {
  publicevents: ['prices']
})

it.for([{}, verified])('the JavaScript client gets an error for a withheld topic %#', async (options) => {
  const client = await HotPocketClient.connect(url, options)
  await expect(client.subscribe(['prices', 'orders/*']).finally(() => client.close())).rejects.toThrow(REMEDY)
})

it('so does the command, with a key', async () => {
  const result = await runCli(['client', url, '--key', key, '--subscribe', 'orders/*'], 60_000)
  expect(result).toMatchObject({ code: 1, stderr: expect.stringMatching(REMEDY) })
})

it('so does Python, over HTTP with a key', NEEDS_PYTHON, async () => {
  const script = 'import sys; from hp_client import *; Client(sys.argv[1], Key()).subscribe(["prices", "orders/*"])'
  const cwd = new URL('../../../dist/sdk', import.meta.url)
  await expect(promisify(execFile)(findPython(), ['-Bc', script, url], { cwd })).rejects.toThrow(REMEDY)
})

it('a subscriber still waits for an addressed event, beside withheld ones', async () => {
  const other = await startWith("ledger.emit('orders/placed'); ledger.emitTo([user], 'orders/yours')", {
    privateevents: ['orders/yours']
  })
  for (const options of [{}, other.verified]) {
    const client = await HotPocketClient.connect(other.url, options)
    const events = await client.subscribe('orders/*')
    await client.request('order')
    expect((await events[Symbol.asyncIterator]().next()).value?.topic).toBe('orders/yours')
    await client.close()
  }
})
