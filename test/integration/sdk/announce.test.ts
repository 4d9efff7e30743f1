import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { limits } from '../../../src/sdk/node/api.ts'
import { Execution } from '../../../src/sdk/node/execution.ts'
import { announce } from '../../../src/sdk/node/lists/announce.ts'
import { Announcements } from '../../../src/sdk/node/lists/announcements.ts'
import { EVENTS, Outputs } from '../../../src/sdk/node/outputs.ts'
import { Tree } from '../../../src/sdk/node/tree.ts'
import { startNetwork } from '../../../src/sdk/testing.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { Random } from '../../sim/random.ts'

const keyOf = (member: number): string => `${member}`.padStart(64, 'a')
const MEMBERS = Array.from({ length: 21 }, (_, at) => ({ key: keyOf(at), isProgram: at === 0 }))
const [PROGRAM, PERSON] = [keyOf(0), keyOf(1)]

const CONTRACT = `import { announce, Refusal, serve } from ${JSON.stringify(join(PACKAGE_DIR, 'dist/sdk/contract.js'))}
const all = ${JSON.stringify(MEMBERS)}
function work({ rows = 0, topic = 'orders/new', members = all, plain = 0, jobs = 0, fails }, ledger) {
  for (let id = 0; id < rows; id++) announce(ledger, members, topic, { id, fields: 'x'.repeat(257) })
  for (let at = 0; at < plain; at++) ledger.emit('plain', 'x'.repeat(60_000))
  for (let at = 0; at < jobs; at++) ledger.schedule('import/' + at, { at: ledger.time + 60 })
  if (fails) throw new Refusal('undone')
}
serve((request, ledger) => work(request.json(), ledger), { jobs: { import: (_, ledger) => work({ rows: 2500 }, ledger) } })`

async function start() {
  const file = join(await makeTempDir(), 'contract.mjs')
  writeFileSync(file, CONTRACT)
  const network = await startNetwork(file)
  /** Runs the requests of several users in one ledger. */
  const run = (...requests: object[]) =>
    Promise.all(requests.map((each, at) => network.user(`user ${at}`).request(each)))
  function countsOf(key: string) {
    const counts: Record<string, number> = {}
    for (const { topic, value, users = [key] } of network.events) {
      const name = Object(value).reread ? `signal on ${topic}` : topic
      if (users.includes(key)) counts[name] = (counts[name] ?? 0) + 1
    }
    return counts
  }
  return { network, run, countsOf }
}

it('an import gives a program each row, a page one signal, and a stranger nothing', async () => {
  const { run, countsOf } = await start()
  await run({ rows: 5000 })
  expect([PROGRAM, PERSON, keyOf(99)].map(countsOf)).toEqual([
    { 'orders/new': 5000 },
    { 'signal on orders:reread': 1 },
    {}
  ])
})

it("an import beyond the ledger's room takes nothing from other requests", async () => {
  const { run, countsOf } = await start()
  const click = { rows: 1, topic: 'orders/approved', plain: 30 }
  await run(click, { rows: 12_000 }, { rows: 5000 }, click)
  expect(countsOf(PROGRAM)).toEqual({ 'orders/approved': 2, plain: 60, 'signal on orders/new': 1 })
  expect(countsOf(PERSON)).toEqual({ 'orders/approved': 2, plain: 60, 'signal on orders:reread': 1 })
})

it('a failed request announces nothing, and rows keep their place among the events', async () => {
  const { network, run } = await start()
  const requests = [
    { rows: 200, fails: true },
    { rows: 1, members: [{ key: 'bad' }] },
    { rows: 1, plain: 1 }
  ]
  const results = await Promise.allSettled(requests.map((request) => run(request)))
  expect(results.map(({ status }) => status)).toEqual(['rejected', 'rejected', 'fulfilled'])
  expect(network.events.map(({ topic }) => topic)).toEqual(['orders/new', 'plain'])
})

it('jobs spread over ledgers, so that a program gets all their rows', async () => {
  const { network, run, countsOf } = await start()
  await run({ jobs: 5 })
  await network.advance(120)
  expect(countsOf(PROGRAM)).toEqual({ 'orders/new': 12_500 })
})

it('jobs that announce much do not keep a request out of their ledger', async ({ onTestFinished }) => {
  const before = process.cwd()
  process.chdir(await makeTempDir())
  onTestFinished(() => process.chdir(before))
  mkdirSync('state')
  const facts = { lcl: '0', time: '1800000000', unl: [], pubkey: '', events: true as const, privateEvents: 1 as const }
  const outputs = await new Execution(
    { facts, users: [PERSON], inputOf: () => 'click\n', line: null },
    {
      tree: new Tree(),
      handle: () => 'served',
      migrations: [(ledger) => [1, 2].map((id) => ledger.schedule(`import/${id}`, { at: ledger.time }))],
      jobs: {
        import(_, ledger) {
          for (let id = 0; id < 20; id++) announce(ledger, MEMBERS, 'orders/new', { id, text: 'x'.repeat(60_000) })
        }
      }
    }
  ).run()
  expect([outputs.get(PERSON), outputs.get(EVENTS)?.match(/"id"/g)?.length]).toEqual(['served\n', 40])
})

it('random ledgers stay within the limits, and each reader gets a row or a later signal', ({ onTestFinished }) => {
  const defaults = { ...limits }
  onTestFinished(() => void Object.assign(limits, defaults))
  const random = new Random(1)
  const outcomes = new Set<string>()
  for (let round = 0; round < 200; round++) {
    Object.assign(limits, {
      eventBytes: 600,
      allEventBytes: random.between(5000, 20_000),
      events: random.between(60, 400)
    })
    const outputs = new Outputs()
    const announcements = new Announcements(outputs)
    const owed: { key: string; topic: string; id: number }[] = []
    for (let request = 0, id = 0; request < 6; request++) {
      for (let left = random.pick([1, 1, 8]); left > 0; left--) {
        const members = MEMBERS.filter(() => random.chance(0.4))
        const topic = `${'ab'[request % 2]}/${random.between(0, 9)}`
        announcements.add(members, topic, { id: ++id, text: 'é'.repeat(random.between(0, 280)) })
        owed.push(...members.map(({ key }) => ({ key, topic, id })))
      }
      announcements.endRequest(true)
    }
    if (random.chance(0.3)) while (outputs.addEvent('plain null\n'));
    announcements.finish()
    const text = outputs.byUser().get(EVENTS) ?? ''
    const lines = text.split(/(?<=\n)/)
    expect(text.length).toBeLessThanOrEqual(limits.allEventBytes)
    expect(lines.length).toBeLessThanOrEqual(limits.events)
    expect(Math.max(...lines.map(({ length }) => length))).toBeLessThanOrEqual(limits.eventBytes)
    const signals = lines.slice(lines.findLastIndex((line) => line.includes('"id"')) + 1)
    for (const { key, topic, id } of owed) {
      const has = (among: string[], event: string) => among.some((line) => line.includes(key) && line.includes(event))
      if (has(lines, `{"id":${id},`)) outcomes.add('row')
      else if (has(signals, ` ${key === PROGRAM ? topic : `${topic[0]}:reread`} `)) outcomes.add('signal')
      else
        outcomes.add(
          key !== PROGRAM && signals.includes(`${topic[0]}:reread {"reread":true}\n`)
            ? 'public signal'
            : `nothing in round ${round}`
        )
    }
  }
  expect([...outcomes].sort()).toEqual(['public signal', 'row', 'signal'])
})
