import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { EVENTS_KEY } from '../../../src/base/model/reserved-keys.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import type { ContractRunner } from '../../../src/contract/index.ts'
import { makeConfig } from '../../unit/consensus/helpers.ts'
import { fixture, keyOf, makeExecution, makeRunner, type TestOptions } from '../../unit/contract/helpers.ts'
import { makeContractDir } from '../../unit/contract/hotpocket-helpers.ts'
import { WAYS } from '../../unit/contract/ways.ts'

const USER = keyOf(0x100)
/** Answers with the numbers of the descriptors, and emits its input. */
const SCRIPT = `fd=$(sed -n 's/^ "events": \\([0-9]*\\),$/\\1/p'); printf "events=$fd" >&6; [ -z "$fd" ] || cat <&5 >&$fd`

/** Returns the outputs by key, or the reason of the failure. */
async function run(runner: ContractRunner, input: string, wireVersion: number = WIRE.events) {
  const config = { ...makeConfig(1), wireVersion }
  const { reason, outputs } = await runner.execute({ ...makeExecution([[input]]), config, continues: true })
  return reason ?? Object.fromEntries(outputs.map(({ user, content }) => [user, Buffer.from(content).toString()]))
}

describe('a program without a library', () => {
  const start = (options: TestOptions) => makeRunner('/bin/sh', { args: ['-c', SCRIPT], ...options })

  for (const { name, needs, options } of WAYS) {
    it(`emits events by ${name}`, needs, async () => {
      const runner = start(options())
      expect(await run(runner, 'a 1\nb/c "d"\n')).toEqual({ [USER]: 'events=7', [EVENTS_KEY]: 'a 1\nb/c "d"\n' })
      expect(await run(runner, '')).toEqual({ [USER]: 'events=7' })
    })
  }

  it('gets no descriptor for them while an older release may vote', async () => {
    expect(await run(start({}), 'a 1\n', WIRE.events - 1)).toEqual({ [USER]: 'events=' })
  })

  it('emits a private event only once no older release may vote', async () => {
    const line = `~${USER} a 1\n`
    expect(await run(start({}), line, WIRE.privateEvents)).toMatchObject({ [EVENTS_KEY]: line })
    expect(await run(start({}), line, WIRE.privateEvents - 1)).toBe(
      'its event 1 does not begin with a topic and a space'
    )
  })

  it('fails if they are malformed, or exceed the output limit', async () => {
    const runner = start({ limits: { ledgerOutputBytes: 15 } })
    expect(await run(runner, 'a b\n')).toBe('its event 1 has a value that is not JSON')
    expect(await run(runner, 'a 1\na 2\n')).toBe('output limit of 15 bytes for a ledger')
  })
})

it('a resident program emits events in frames, from wire version 6 on', async () => {
  const args = ['-e', readFileSync(fixture('resident.cjs'), 'utf8')]
  const runner = makeRunner(process.execPath, { dir: makeContractDir(), args, settings: ['resident=true'] })
  const emit = `write('events', '-', 'a '); write('events', '-', '1\\n'); return ledger.events`
  expect(await run(runner, emit)).toEqual({ [USER]: '1 true', [EVENTS_KEY]: 'a 1\n' })
  expect(await run(runner, 'return ledger.events', WIRE.events - 1)).toEqual({ [USER]: expect.stringMatching(/^\d$/) })
  expect(await run(runner, emit, WIRE.events - 1)).toBe('it wrote a malformed frame')
  const emitTo = `write('events', '-', '~${USER} a 1\\n'); return ledger.privateEvents`
  expect(await run(runner, emitTo, WIRE.privateEvents)).toMatchObject({ [EVENTS_KEY]: `~${USER} a 1\n` })
  expect(await run(runner, emitTo, WIRE.privateEvents - 1)).toBe('its event 1 does not begin with a topic and a space')
  expect(await run(runner, `write('events', '-', 'a')`)).toBe('its last event lacks the line end')
  expect(await run(runner, `fs.writeSync(target, 'events - 4194305\\n')`)).toBe('limit of 4194304 bytes of events')
})
