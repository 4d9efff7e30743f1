/** Clients and receipts tell a request that has had no effect by the kind of its answer, and not by an HTTP status. */
import { expect, it } from 'vitest'
import { WIRE } from '../../../src/base/model/wire.ts'
import { loadConfig } from '../../../src/config/index.ts'
import { brief, openAdapted } from '../../helpers/adapted.ts'

const SERVER = `require('http').createServer(({ url }, response) => {
  require('fs').appendFileSync('paid', url)
  if (url === '/crash') process.exit(1)
  response.writeHead(Number(url.slice(1))).end()
}).listen(process.env.PORT)`

async function run(script: string, adapteroptions: object, requests: string[], wireVersion: number = WIRE.newest) {
  const json = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'], adapteroptions }
  const { dir, send, fileOf } = await openAdapted(json, { 'bin/app.js': script })
  const { answers, kinds } = await send(requests, { config: { ...(await loadConfig(dir)).consensus, wireVersion } })
  return { ends: answers.map((answer, at) => `${kinds[at]} ${brief(answer).slice(0, 3)}`), fileOf }
}

it("an undone request gets an error, unlike one with the server's own status 502", async () => {
  const { ends, fileOf } = await run(SERVER, {}, ['POST /crash', 'POST /502', 'POST /200'])
  expect([ends, fileOf('paid')]).toEqual([['error 502', 'text 502', 'text 200'], '/502/200'])
})

it('such requests get ordinary answers while nodes of release 0.13 may pass them on', async () => {
  const requests = ['POST /crash', 'POST /200', 'POST /201']
  const { ends, fileOf } = await run(SERVER, { requests: 2 }, requests, WIRE.httpRefusals - 1)
  expect([ends, fileOf('paid')]).toEqual([['text 502', 'text 200', 'text 503'], '/200'])
})

it('a request gets an error if the server does not start, or the ledger is full', async () => {
  const { ends } = await run('process.exit(1)', { requests: 1 }, ['POST /200', 'POST /200'])
  expect(ends).toEqual(['error 503', 'error 503'])
})
