/**
 * The timer runs only after 650,000 traced reads of the clock. That count grows with the timeout, so no timeout is long
 * enough on a machine that other tests starve.
 */
import { resolve } from 'node:path'
import { expect, it } from 'vitest'
import { NEEDS_TRACER, useAdapter } from '../../unit/adapters/world-helpers.ts'

const adapt = useAdapter()
const SPIN = `timer = threading.Timer(0.02, lambda: None); timer.start()
while timer.is_alive(): time.monotonic()
seen = True`

it("runs another thread's timer for a thread that spins on the clock", NEEDS_TRACER, async () => {
  const { run } = adapt('stdio', ['/usr/bin/python3', '-S', 'bin/probe.py'], [resolve('test/fixtures/world/probe.py')])
  expect(await run([SPIN])).toEqual([true])
})
