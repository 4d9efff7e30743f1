/** What restarts an adapted server, and what does not. */
import { expect, it } from 'vitest'
import { loadConfig } from '../../src/config/index.js'
import { brief, openAdapted } from '../helpers/adapted.js'

const SERVER = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'], adapteroptions: { linger: 0 } }
const COUNTER = `let count = 0; require('http').createServer((_, response) => response.end(String(++count))).listen(3000)`

it('the clock restarts a server once a day, and every five minutes before wire version 8', async () => {
  const { send, dir } = await openAdapted(SERVER, { 'bin/app.js': COUNTER })
  const countAt = async (minutes: number, more = {}) =>
    (await send(['POST /'], { minutes, ...more })).answers.map(brief)[0]
  const older = { config: { ...(await loadConfig(dir)).consensus, wireVersion: 7 } }
  expect([await countAt(0, older), await countAt(5, older)]).toEqual(['200 1', '200 1'])
  expect([await countAt(6), await countAt(600), await countAt(1440)]).toEqual(['200 1', '200 2', '200 1'])
})
