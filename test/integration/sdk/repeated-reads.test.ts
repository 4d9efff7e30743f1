import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { startNetwork } from '../../../src/sdk/testing.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

const CONTRACT = `import { serve } from ${JSON.stringify(join(PACKAGE_DIR, 'dist/sdk/contract.js'))}
serve(({ text }, { time, node }) => ({ time, node, now: Date.now(), day: new Date().toDateString(), dice: Math.random() })[text])`

it('the harness fails a read that validators could not agree on, but only with `repeatReads`', async () => {
  const file = join(await makeTempDir(), 'contract.mjs')
  writeFileSync(file, CONTRACT)
  const [strict, plain] = [await startNetwork(file, { repeatReads: true }), await startNetwork(file)]
  for (const read of ['now', 'day', 'dice', 'node']) {
    await expect(strict.user('ada').read(read)).rejects.toThrow(`the read "${read}" is not deterministic`)
    expect(await plain.user('ada').read(read)).toBeTruthy()
  }
  expect(await strict.user('ada').read('time')).toBe(strict.time)
  let looks = 0
  expect(await strict.inspect(() => ++looks)).toBe(1)
})
