// What the libraries send, log and tell their node when a call on the party line fails. The test plays three validators.
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pino } from 'pino'
import { describe, expect, it, onTestFinished } from 'vitest'
import { CLOCK_KEY, JOB_INDEXES } from '../../src/base/model/jobs.ts'
import { usersOutputsOf } from '../../src/base/model/reserved-keys.ts'
import { STOP_REASONS } from '../../src/base/model/stop.ts'
import { WIRE } from '../../src/base/model/wire.ts'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { findPartyRecord } from '../../src/cli/debug/replay/party-record.ts'
import { ContractRunner, DEFAULT_LIMITS, type Execution } from '../../src/contract/index.ts'
import { numberOf } from '../../src/sdk/node/marks.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { needsLanguage } from '../helpers/projects.ts'
import { findPython } from '../helpers/python.ts'
import { waitUntil } from '../helpers/wait.ts'
import { makeConfig } from '../unit/consensus/helpers.ts'

const UNL = ['a', 'b', 'c', 'd'].map((digit) => digit.repeat(64))
const [SELF, B, C, D] = UNL as [string, string, string, string]
/** The seconds that an execution may wait. They pass after the ledger's time, from which a pause counts. */
const WAIT = 15
const USER = '1'.repeat(64)

/** A message is a call and its timeout in ms, `wait` and the ledger's limit in ms, `job` and a name, or the jobs' `timeout`.
 * `room` limits the bytes of events, `large` collects a text of that length, and `emit` imitates a record for that key. */
const SOURCES = {
  node: `import { limits, serve } from './hp-contract.mjs'
const call = (party, name, timeoutMs) =>
  name === 'collect' ? party.collect(1, { accept: (value) => value === 1, timeoutMs }) : party[name](1, timeoutMs)
serve(async ({ text }, ledger) => {
  const [name, word] = text.split(' ')
  if (name === 'wait') limits.partyWaitMs = Number(word)
  else if (name === 'room') limits.allEventBytes = Number(word)
  else if (name === 'large') await ledger.party.collect('é'.repeat(Number(word)))
  else if (name === 'emit') ledger.emitTo([word, word], 'party', 'e30=')
  else if (name === 'job') ledger.schedule(word, { at: ledger.time })
  else if (name === 'timeout') ledger.state.set('timeout', Number(word))
  else await call(ledger.party, name, Number(word))
  return 'ok'
}, { jobs: { sign: (_, { party, state }) => call(party, 'collect', state.get('timeout')), plain: () => {} } })`,
  python: `from hp_contract import Limits, serve
def call(party, name, ms):
    return party.collect(1, accept=lambda value, _: value == 1, timeout=ms / 1000) if name == "collect" else getattr(party, name)(1, ms / 1000)
def handle(request, ledger):
    name, word = request.text.split(" ")
    if name == "wait": Limits.party_wait_seconds = int(word) / 1000
    elif name == "room": Limits.all_event_bytes = int(word)
    elif name == "large": ledger.party.collect("é" * int(word))
    elif name == "emit": ledger.emit_to([word, word], "party", "e30=")
    elif name == "spin":
        while True: pass
    elif name == "job": ledger.schedule(word, at=ledger.time)
    elif name == "timeout": ledger.state.set("timeout", int(word))
    else: call(ledger.party, name, int(word))
    return "ok"
serve(handle, jobs={"sign": lambda _, ledger: call(ledger.party, "collect", ledger.state.get("timeout")), "plain": lambda *_: None})`
}
const LIBRARY = { node: ['contract.js', 'hp-contract.mjs'], python: ['hp_contract.py', 'hp_contract.py'] } as const

/** A validator repeats the contract's own votes, or does that with a wrong value. One that is not named is silent. */
type Peers = Record<string, 'right' | 'wrong'>
const ALL: Peers = { [B]: 'right', [C]: 'right', [D]: 'right' }

async function start(language: keyof typeof SOURCES, budgetMs = 20_000) {
  const dir = await makeTempDir()
  const main = join(dir, language === 'node' ? 'main.mjs' : 'main.py')
  await mkdir(join(dir, 'state'))
  await cp(join(PACKAGE_DIR, 'dist/sdk', LIBRARY[language][0]), join(dir, LIBRARY[language][1]))
  await writeFile(main, SOURCES[language])
  const runner = new ContractRunner({
    ...{ dir, logDir: join(dir, 'log'), sandbox: { mode: 'off' }, log: pino({ level: 'silent' }) },
    ...(language === 'node'
      ? { binary: process.execPath, args: [main] }
      : { binary: findPython(), args: ['-B', main] }),
    ...{ settings: [`budget=${budgetMs}`, 'resident=true'], publicKey: SELF, limits: DEFAULT_LIMITS }
  })
  onTestFinished(() => runner.stop())
  const config = { ...makeConfig(4), wireVersion: WIRE.newest }
  let seq = 0
  async function run(lines: string[], peers: Peers = {}, time = 1000, more: Partial<Execution> = {}) {
    const sent: string[] = []
    runner.onNpl = (message) => {
      if (message.end) return
      const text = Buffer.from(message.data).toString()
      sent.push(text)
      for (const [sender, kind] of Object.entries(peers)) {
        const data = Buffer.from(kind === 'wrong' ? text.replace('["value",0,"1"]', '["value",0,"2"]') : text)
        setImmediate(() => runner.deliverNpl({ ...message, sender, data }))
      }
    }
    const input = lines.length > 0 ? { key: USER, text: `${lines.join('\n')}\n` } : { key: CLOCK_KEY, text: '\n' }
    const users = [{ key: input.key, inputs: [Buffer.from(input.text)] }]
    const execution = { seq: ++seq, lcl: SELF, timeMs: time * 1000, unl: UNL.toReversed(), users, config }
    const outcome = await runner.execute({ ...execution, continues: true, ...more })
    expect(outcome.reason).toBeNull()
    const answers = Buffer.concat(usersOutputsOf(outcome.outputs).map(({ content }) => content)).toString()
    const partyRecord = findPartyRecord(outcome.outputs)
    const pause = outcome.jobs?.nextMs === undefined ? null : outcome.jobs.nextMs / 1000 - time
    return {
      ...outcome,
      sent,
      answers,
      pause,
      partyRecord,
      verdicts: Object.fromEntries(outcome.party?.verdicts ?? [])
    }
  }
  return { run, log: () => readFile(join(dir, 'log/contract.stderr.log'), 'utf8') }
}

const decode = (record = 'e30='): unknown => JSON.parse(Buffer.from(record, 'base64').toString())
const encode = (entries: unknown) => ({ partyRecord: Buffer.from(JSON.stringify(entries)).toString('base64') })
const NO_SET = 'the validators agreed on no set of values'

for (const language of ['node', 'python'] as const) {
  describe(`the record of the party line in ${language}`, needsLanguage(language), () => {
    it('has each value and refusal, and gives the same outputs again without a message', async () => {
      const { run } = await start(language)
      const lines = ['collect 10000', 'median 10000', 'collect 0', 'large 30000']
      const live = await run(lines, { ...ALL, [C]: 'wrong' })
      const large = Array(4).fill(`"${'é'.repeat(30_000)}"`)
      expect(decode(live.partyRecord)).toEqual({ '1.1': ['1', '1', null, '1'], '2.1': 1, '3.1': NO_SET, '4.1': large })
      const replayed = await run(lines, {}, 1000, { partyRecord: live.partyRecord })
      expect(replayed.sent).toEqual([])
      expect(replayed.outputs.map(({ content }) => `${content}`)).toEqual(
        live.outputs.map(({ content }) => `${content}`)
      )
    })

    it('is the same for a request that is refused at once and for one that times out', async () => {
      const { run } = await start(language)
      const refused = await run(['collect 10000'], { ...ALL, [C]: 'wrong', [D]: 'wrong' })
      const late = await run(['collect 20'])
      expect([refused.party?.hasTimedOut, late.party?.hasTimedOut]).toEqual([false, true])
      expect(late.outputs).toEqual(refused.outputs)
    })

    it.each([
      ['timeout', 20, {}, WAIT + 2],
      ['refused', 10_000, { ...ALL, [C]: 'wrong', [D]: 'wrong' }, 2]
    ] as const)('gives a job the same pause again after the outcome %s', async (outcome, ms, peers, pause) => {
      const [node, auditor] = [await start(language), await start(language)]
      for (const { run } of [node, auditor]) await run([`timeout ${ms}`, 'job sign'])
      const { partyRecord, ...live } = await node.run([], peers)
      expect([decode(partyRecord), live.pause]).toEqual([{ '1.0': outcome, '1.1': NO_SET }, pause])
      expect(await auditor.run([], {}, 1000, { partyRecord })).toMatchObject({ sent: [], pause, partyRecord })
    })

    it('is checked again in a replay', async () => {
      const { run } = await start(language)
      for (const [call, entry, reason] of [
        ['collect', ['1', '1', '2', '1'], new RegExp(`accept returned false for the recorded value of ${C}`, 'i')],
        ['collect', ['1', '1', null, null], /lacks the values of a quorum/],
        ['collect', ['1', '1', '1'], /lacks the values of a quorum/],
        ['collect', ['1', '1', '1', 1], /lacks the values of a quorum/],
        ['collect', null, /lacks the values of a quorum/],
        ['median', ['1'], /has no number/]
      ] as const) {
        const { answers, sent } = await run([`${call} 10000`], {}, 1000, encode({ '1.1': entry }))
        expect([answers, sent]).toEqual([expect.stringMatching(reason), []])
      }
    })

    it('is never left out: a call or an event that leaves it no room is refused', async () => {
      const { run } = await start(language)
      const noRoom = "the ledger has no room left for the party line's record"
      const lines = ['room 100000', 'large 9000', 'large 1000', 'collect 10000']
      const live = await run(lines, ALL)
      expect(live.answers).toMatch(new RegExp(`^ok\nok\n.*${noRoom}\nok\n$`))
      const record = decode(live.partyRecord)
      expect(record).toMatchObject({ '2.1': { length: 4 }, '3.1': noRoom, '4.1': ['1', '1', '1', '1'] })
      const { answers, partyRecord } = live
      expect(await run(lines, {}, 1000, { partyRecord })).toMatchObject({ answers, partyRecord, sent: [] })

      const crowded = await run(['room 500', 'collect 10000', ...Array(6).fill(`emit ${USER}`)], ALL)
      expect(crowded.answers).toContain('too many events')
      expect(decode(crowded.partyRecord)).toEqual({ '2.1': ['1', '1', '1', '1'] })
      expect(await run(['room 100', 'collect 10000'], ALL)).toMatchObject({ sent: [], partyRecord: undefined })
    })

    it('cannot be imitated with an event, and lacks the other calls', async () => {
      const { run } = await start(language)
      const { answers, partyRecord } = await run([`emit ${'0'.repeat(64)}`, 'everybody 10000', 'quorum 10000'], ALL)
      expect([answers, partyRecord]).toEqual(['ok\nok\nok\n', undefined])
    })
  })

  describe(`the party line in ${language}`, needsLanguage(language), () => {
    it('broadcasts nothing once the time is spent', async () => {
      const { run, log } = await start(language)
      const calls = ['collect', 'median', 'everybody', 'quorum']
      expect((await run(calls.map((call) => `${call} 0`))).sent).toEqual([])
      const { sent, answers, party } = await run(['wait 50', 'collect 5000', ...calls.map((call) => `${call} 5000`)])
      expect(sent).toEqual(['2.1 ["value",0,"1"]'])
      // A node that still had time must give the same answer.
      expect(answers.match(/agreed on no set of values/g)).toHaveLength(2)
      expect(party?.hasTimedOut).toBe(true)
      expect((await log()).match(/had no time left, and has sent nothing/g)).toHaveLength(2)
    })

    it('tells the node whose values were accepted, rejected and missing', async () => {
      const { run } = await start(language)
      const wrong = await run(['collect 10000'], { ...ALL, [C]: 'wrong' })
      expect(wrong.verdicts).toEqual({ [SELF]: 'accepted', [B]: 'accepted', [C]: 'rejected', [D]: 'accepted' })
      expect([wrong.answers, wrong.party?.hasTimedOut]).toEqual(['ok\n', false])
      expect((await run(['collect 10000'], { [C]: 'right', [D]: 'right' })).verdicts[B]).toBe('silent')
      expect((await run(['median 10000'], ALL)).verdicts).toEqual({})
    })

    it('blames nobody after a timeout, since this node may then be out of step with the others', async () => {
      const { run } = await start(language)
      const { verdicts } = await run(['everybody 0', 'collect 200'], { [B]: 'wrong', [C]: 'wrong', [D]: 'wrong' })
      expect(verdicts).toEqual({})
    })

    it('logs who was rejected and who was silent when a call is refused', async () => {
      const { run, log } = await start(language)
      const { answers, verdicts } = await run(['collect 2000'], { [B]: 'right', [C]: 'wrong' })
      expect(answers).not.toMatch(/cccc|dddd/)
      expect(verdicts).toEqual({ [SELF]: 'accepted', [B]: 'accepted', [C]: 'rejected' })
      await run(['everybody 2000'], { [B]: 'right' })
      expect(await log()).toContain('party.collect timed out; rejected: cccccccc; silent: dddddddd\n')
      expect(await log()).toContain('party.everybody timed out; silent: cccccccc, dddddddd\n')
    })

    it('tries a job again within seconds after its wait, however often it times out', async () => {
      const { run } = await start(language)
      await run(['timeout 20', 'job sign'])
      let time = 1000
      for (const expected of [2, 4, 8, 16, 16, 16].map((pause) => WAIT + pause)) {
        const { pause, faults } = await run([], {}, time)
        expect(pause).toBe(expected)
        expect(faults?.[0]?.found).toContain('every few seconds (it got no agreement on the party line)')
        time += expected
      }
      await run(['timeout 10000'], {}, time - 1)
      const { jobs, faults } = await run([], ALL, time)
      expect([jobs?.ran, jobs?.nextMs, faults]).toEqual([1, undefined, undefined])
    })

    it('refuses at once if two of four values are wrong, and tries the job again within seconds', async () => {
      const { run } = await start(language)
      await run(['timeout 10000', 'job sign'])
      const { pause, party } = await run([], { ...ALL, [C]: 'wrong', [D]: 'wrong' })
      expect([pause, party?.hasTimedOut]).toEqual([2, false])
    })

    it('serves requests while many jobs would time out', async () => {
      const { run } = await start(language)
      await run(['timeout 20', ...Array.from({ length: 50 }, (_, at) => `job sign/${at}`)])
      const { jobs, answers, pause } = await run(['timeout 10000'])
      expect([jobs?.ran, answers, pause]).toEqual([1, 'ok\n', WAIT + 2])
      expect(await run([], ALL, 1002 + WAIT)).toMatchObject({ jobs: { ran: 50 }, pause: null })
    })

    it('leaves ledgers without a wait between the jobs of a function that keep timing out', async () => {
      const { run } = await start(language)
      await run(['timeout 20', ...Array.from({ length: 4 }, (_, at) => `job sign/${at}`)])
      const pauses: number[] = []
      for (let time = 1000; pauses.length < 16; time += pauses.at(-1) ?? 0)
        pauses.push((await run([], {}, time)).pause ?? 0)
      expect(pauses.slice(-4)).toEqual(Array(4).fill(WAIT + 16))
    })

    it('serves requests while the results of many jobs of a function differ', async () => {
      const { run } = await start(language)
      const stopOf = (name: string) => {
        const index = JOB_INDEXES.differed + numberOf(`${name} 1000`)
        return { user: CLOCK_KEY, first: index, last: index, reason: STOP_REASONS.time }
      }
      const names = Array.from({ length: 9 }, (_, at) => `sign/${at}`)
      await run(['timeout 10000', 'job sign'])
      await run(
        names.map((name) => `job ${name}`),
        ALL
      )
      const stopped = names.map(stopOf)
      await run([], ALL, 1000, { stopped })
      expect((await run(['timeout 10000'], ALL, 1000, { stopped })).answers).toBe('ok\n')
    })

    it('soon tries a job again whose results have differed, unless that goes on or it has no party line', async () => {
      const { run } = await start(language)
      const stopOf = (name: string) => {
        const index = JOB_INDEXES.differed + numberOf(`${name} 1000`)
        return { stopped: [{ user: CLOCK_KEY, first: index, last: index, reason: STOP_REASONS.time }] }
      }
      await run(['timeout 10000', 'job sign'])
      await run(['job sign'], ALL)
      const pauses = []
      for (let time = 1000; pauses.length < 7; time += 600)
        pauses.push((await run([], ALL, time, stopOf('sign'))).pause)
      expect(pauses).toEqual([2, 4, 8, 16, 32, 600, 600])
      const other = await start(language)
      await other.run(['job plain'])
      expect((await other.run([], {}, 1000, stopOf('plain'))).pause).toBe(600)
    })
  })
}

it('Python logs the stack of a loop, but not of a wait for other nodes', needsLanguage('python'), async () => {
  const { run, log } = await start('python', 2000)
  await run(['collect 4000'])
  expect(await log()).not.toContain(' in receive')
  run(['collect 100', 'spin 0']).catch(() => {})
  await waitUntil('a stack', async () => /first\):\n.* in handle/.test(await log()))
})
