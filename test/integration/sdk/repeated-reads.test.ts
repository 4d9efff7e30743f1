import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { startNetwork } from '../../../src/sdk/testing.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

const CONTRACT = `import { serve } from ${JSON.stringify(join(PACKAGE_DIR, 'dist/sdk/contract.js'))}
serve(({ text }, { time, node }) => String(eval(text)))`
/** Each gives the same in two runs in a row, unless the second one has another clock. */
const CLOCKS = [
  'Math.floor(Date.now() / 1e9)',
  'new Date().toDateString()',
  'Temporal.Now.instant().toString().slice(0, 4)',
  'Temporal.Now.zonedDateTimeISO(`Asia/Tokyo`).year',
  'Temporal.Now.plainDateTimeISO().year',
  'Temporal.Now.plainDateISO()',
  'Temporal.Now.plainTimeISO().hour',
  'new Intl.DateTimeFormat().format()',
  'new Intl.DateTimeFormat().formatToParts().map((part) => part.value)'
]

it('the harness fails a read that validators could not agree on, but only with `repeatReads`', async () => {
  const file = join(await makeTempDir(), 'contract.mjs')
  writeFileSync(file, CONTRACT)
  const [strict, plain] = [await startNetwork(file, { repeatReads: true }), await startNetwork(file)]
  for (const read of [...CLOCKS, 'Math.random()', 'node']) {
    await expect(strict.user('ada').read(read)).rejects.toThrow(/^the read .* is not deterministic/)
    expect(await plain.user('ada').read(read)).toBeTruthy()
  }
  expect(await strict.user('ada').read('time')).toBe(`${strict.time}`)
  const agreed = 'new Intl.DateTimeFormat(`en`, { timeZone: `UTC` }).format(time * 1000)'
  expect(await strict.user('ada').read(agreed)).toBe('1/1/2030')
  expect(Math.abs(Temporal.Now.instant().epochMilliseconds - performance.timeOrigin)).toBeLessThan(86_400_000)
  let looks = 0
  expect(await strict.inspect(() => ++looks)).toBe(1)
})
