import { pino } from 'pino'
import { expect, it, onTestFinished, vi } from 'vitest'
import { ServerRehearsals } from '../../../src/operator/server-rehearsals.ts'

/** @param verdicts those of plain stops */
function open(
  verdicts: (boolean | undefined)[],
  { isConfined = true, connected = ['c'], isKilled = false, timers = [false] as (boolean | undefined)[] } = {}
) {
  const calls: string[] = []
  const contract = { untriedWrites: null as object | null, sandbox: { active: isConfined } }
  const status = { contract, connectedValidators: connected }
  const saveServer = async (kind: string) => {
    calls.push(kind === 'common' ? 'restart' : kind)
    contract.untriedWrites = null
  }
  const node = {
    publicKey: 'b',
    chain: { agreed: { unl: ['a', 'b', 'c'], program: 'first' } },
    config: { dir: 'node', contract: { sandbox: { network: 'none' } } },
    engine: { status, saveServer, requestLedger: () => void calls.push('ledger') },
    ledgers: { tip: () => ({ seq: 100 }), seqOf: async () => 3 },
    log: pino({ level: 'silent' }),
    signal: new AbortController().signal
  }
  const rehearsals = new ServerRehearsals(node as never, async (words) => {
    if (words.includes('timers'))
      return { isOk: true, stdout: JSON.stringify({ savesOnStop: timers.shift() }), stderr: '' }
    calls.push(words.slice(2, 4).join(' '))
    if (isKilled) contract.untriedWrites = null
    return { isOk: true, stdout: JSON.stringify({ savesOnStop: verdicts.shift() }), stderr: '' }
  })
  let seq = 3
  async function write(key: string, more = {}): Promise<string[]> {
    contract.untriedWrites = { start: 'hash', seq: ++seq, isUnsaved: true, keys: [`unsaved-${key}`], ...more }
    await rehearsals.poll()
    await rehearsals.poll()
    return calls.splice(0)
  }
  return { write, node, status, rehearsals }
}

const REPLAY = '--from 3'

it('restarts the server only if its copy has saved, and rehearses each key once for a program', async () => {
  const { write, node } = open([false, true, false])
  expect([await write('one'), await write('one'), await write('two')]).toEqual([[REPLAY], [], [REPLAY, 'restart']])
  node.chain.agreed.program = 'second'
  expect(await write('one')).toEqual([REPLAY])
})

it('has the distant timers run only if they have saved an unsaved write in a copy, and a stop has not', async () => {
  const { write } = open([true, false, false, false], { timers: [undefined, true] })
  expect([await write('one'), await write('two')]).toEqual([[REPLAY, 'restart'], [REPLAY]])
  expect([await write('', { keys: ['saved-one'] }), await write('three')]).toEqual([[REPLAY], [REPLAY, 'timers']])
})

it('asks for the ledger that has the result first', async () => {
  const { write } = open([false])
  expect([await write('one', { seq: 100 }), await write('one')]).toEqual([['ledger', 'ledger'], [REPLAY]])
})

it('restarts the real server once for an unsaved write if no copy gives a verdict', async () => {
  const { write } = open([])
  expect(await write('one', { isUnsaved: false, keys: ['saved-one'] })).toEqual([REPLAY])
  expect([await write('two'), await write('three')]).toEqual([[REPLAY, 'restart'], [REPLAY]])
})

it('restarts it too if an earlier copy gave a verdict, but only for an unsaved write that this did not cover', async () => {
  const { write } = open([false])
  expect(await write('one')).toEqual([REPLAY])
  expect(await write('', { keys: ['unsaved-one', 'saved-two'] })).toEqual([REPLAY])
  expect(await write('three')).toEqual([REPLAY, 'restart'])
})

it('rehearses a write again if the server was killed before its restart', async () => {
  const { write } = open([true, true], { isKilled: true })
  expect([await write('one'), await write('one', { start: 'next' })]).toEqual([[REPLAY], [REPLAY]])
})

it('rehearses a write again on the next server if its copy gave no verdict', async () => {
  const { write } = open([undefined, true])
  const saved = { isUnsaved: false, keys: ['saved-one'] }
  expect([await write('', saved), await write('', { ...saved, start: 'next' })]).toEqual([
    [REPLAY],
    [REPLAY, 'restart']
  ])
})

it('starts no copy outside a sandbox', async () => {
  expect(await open([false], { isConfined: false }).write('one')).toEqual(['restart'])
})

it('leaves the work to an earlier validator for as long as that is connected', async () => {
  const { write, status } = open([false], { connected: ['a', 'c'] })
  expect(await write('one')).toEqual([])
  status.connectedValidators = ['c']
  expect(await write('one')).toEqual([REPLAY])
})

it('holds a restart back until the verdict on an unsaved write', async () => {
  const { write, status, rehearsals } = open([false])
  status.contract.untriedWrites = { start: 'hash', seq: 3, keys: ['saved-one'] }
  expect(rehearsals.expectsVerdict(Infinity)).toBe(false)
  const written = write('one')
  expect(rehearsals.expectsVerdict(0)).toBe(true)
  await written
  expect(rehearsals.expectsVerdict(Infinity)).toBe(false)
})

it('holds it back for the verdict of another validator only while the write is recent', async () => {
  const { write, rehearsals } = open([], { connected: ['a'] })
  await write('one')
  expect([rehearsals.expectsVerdict(Infinity), rehearsals.expectsVerdict(0)]).toEqual([true, false])
})

it('does not hold it back for a copy that has given no verdict', async () => {
  const { write, rehearsals } = open([])
  expect([await write('one'), await write('two')]).toEqual([[REPLAY, 'restart'], [REPLAY]])
  expect(rehearsals.expectsVerdict(Infinity)).toBe(false)
})

it('ends the pause between rehearsals for a restart that waits', async () => {
  let nowMs = 0
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  onTestFinished(() => clock.mockRestore())
  const { write, rehearsals } = open(Array(9).fill(false))
  for (let count = 0; count < 8; count++) {
    const written = write(`${count}`)
    nowMs += 10_000
    await written
  }
  expect(await write('last')).toEqual([])
  expect(rehearsals.expectsVerdict(0)).toBe(true)
  expect(await write('last')).toEqual([REPLAY])
})
