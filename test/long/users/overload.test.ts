import { randomUUID } from 'node:crypto'
import { copyFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { HotPocketClient } from '../../../src/client/node.ts'
import { Cluster } from '../../helpers/cluster.ts'

// The requests sleep, so they overload a quick machine as much as a slow one. Their budget is too long to miss.
const config = { binary: 'node', binargs: ['bin/contract.mjs'], binsettings: ['budget=29000', 'resident=true'] }
const cluster = await Cluster.create({ contract: 'switch.sh', nodes: 1, config })
const { dir, userUrl } = cluster.node(0)
await copyFile(new URL('../../fixtures/budget/contract.mjs', import.meta.url), join(dir, 'bin/contract.mjs'))
await copyFile(new URL('../../../dist/sdk/contract.js', import.meta.url), join(dir, 'bin/hp-contract.mjs'))
await cluster.startAll()

const SLOW = 'sleep 500'

async function post(body: string, key = `${Math.floor(Date.now() / 1000)}-${randomUUID()}`) {
  const url = `${userUrl.replace('ws', 'http')}/v1/request`
  const response = await fetch(url, { method: 'POST', headers: { 'Idempotency-Key': key }, body })
  return { key, status: response.status, retryAfter: response.headers.get('Retry-After'), text: await response.text() }
}

/** The contract answers each request with the number of those that have taken effect. */
const count = async (): Promise<number> => Number((await post('add')).text)

describe('a validator with more work than it can do', { timeout: 300_000 }, () => {
  it('answers 300 simultaneous calls of one client, in their order', async () => {
    const before = await count()
    const client = await HotPocketClient.connect(userUrl)
    onTestFinished(() => client.close())
    const calls = Array.from({ length: 300 }, () => client.request('sleep 20', { timeoutMs: 280_000 }))
    expect(await Promise.all(calls)).toEqual(calls.map((_, index) => before + index + 1))
  })

  it('refuses the excess over HTTP with 503 and Retry-After, and runs a refused request only when it is repeated', async () => {
    const before = await count()
    const replies: Awaited<ReturnType<typeof post>>[] = []
    // The node refuses only after it has measured three slow executions in a row. A stalled node may miss one.
    while (replies.every(({ status }) => status === 200)) {
      for (let round = 0; round < 4; round++) replies.push(await post(SLOW))
      replies.push(...(await Promise.all(Array.from({ length: 48 }, () => post(SLOW)))))
    }
    const refused = replies.filter(({ status }) => status !== 200)
    for (const { status, retryAfter, text } of refused) {
      expect({ status, retryAfter }).toEqual({ status: 503, retryAfter: '3' })
      expect(JSON.parse(text)).toMatchObject({ error: 'busy', effect: 'refused' })
    }
    const answered = replies.length - refused.length
    expect(await post(SLOW, refused[0]?.key)).toMatchObject({ status: 200, text: `${before + answered + 1}` })
  })
})
