import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { createStopper, raceAbort, withDeadline } from '../../../src/network/wire/deadline.ts'

it('a deadline comes, whatever the garbage collector takes', async () => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  const never = withDeadline(200, createStopper().signal, (signal) => raceAbort(new Promise(() => {}), signal))
  // What has just been made is kept until this turn ends.
  const timer = setInterval(collect, 20)
  await expect(never)
    .rejects.toThrow('no answer in 200 ms')
    .finally(() => clearInterval(timer))
})
