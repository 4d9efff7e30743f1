/** 5,000 reminders at one instant, on two validators with a new project's defaults. */
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { JOBS_RUNNING } from '../../../src/base/model/jobs.ts'
import { HotPocketClient } from '../../../src/client/node.ts'
import { ProjectNetwork, succeed } from '../../helpers/project-network.ts'
import { waitUntil } from '../../helpers/wait.ts'

/** A thousand reminders exceed `exectimeout`. */
const CONTRACT = `import { serve } from './hp-contract.mjs'
const sleep = (ms) => new Promise((done) => setTimeout(done, ms))
serve(
  ({ text }, { state, schedule, time }) => {
    const [verb, kind, first, at] = text.split(' ')
    if (verb === 'plan') for (let id = +first; id < +first + 500; id++) schedule(kind + '/' + id, { at: +at })
    return String(verb === 'time' ? time : state.get('sent', 0))
  },
  { jobs: {
    async remind(_, { state }) {
      console.error('reminding')
      await sleep(31)
      state.set('sent', state.get('sent', 0) + 1)
    },
    dun: () => sleep(5000)
  } }
)`

it("the month's end discards no work, and a faulty function keeps nobody out", { timeout: 900_000 }, async () => {
  const network = await ProjectNetwork.create()
  await writeFile(join(network.project, 'bin/contract.mjs'), CONTRACT)
  const first = await network.start(await network.found('first'))
  const second = await network.start(await network.join('second', first))
  await second.waitFor('its admission', ({ role }) => role === 'validator', 180_000)
  const client = await HotPocketClient.connect(second.userUrl, { notices: ['jobs_running'] })
  onTestFinished(() => client.close())
  const notices: string[] = []
  client.on('notice', ({ notice }) => notices.push(notice))
  async function plan(kind: string): Promise<number> {
    const at = Number(await client.request('time')) + 15
    await Promise.all(Array.from({ length: 10 }, (_, part) => client.request(`plan ${kind} ${500 * part} ${at}`)))
    await waitUntil('the time of the jobs', () => Date.now() > 1000 * (at + 1))
    return 1000 * at
  }

  const dueMs = await plan('remind')
  const overHttp = fetch(`${first.userUrl.replace('ws', 'http')}/v1/request`, { method: 'POST', body: 'count' })
  await expect(client.request('count')).rejects.toMatchObject({
    code: 'no_effect',
    message: expect.stringContaining(JOBS_RUNNING)
  })
  expect(await (await overHttp).text()).toContain(JOBS_RUNNING)
  expect(notices).toContain('jobs_running')
  expect(await client.request('count', { timeoutMs: 255_000 })).toBe('5000')
  console.log(`155 s of sleep in jobs took ${(Date.now() - dueMs) / 1000} s`)
  const log = await readFile(join(first.dir, 'log/contract.stderr.log'), 'utf8')
  expect(log.match(/reminding/g)).toHaveLength(5000)

  const faultyMs = await plan('dun')
  expect(await client.request('count')).toBe('5000')
  console.log(`a faulty function held requests for ${(Date.now() - faultyMs) / 1000} s`)
  const listed = JSON.stringify(await succeed('query', first.dir, '--jobs'))
  expect(listed).toContain('other runs of its function')
})
