import { expect, it } from 'vitest'
import { expectReported, startArchive, tamper, waitUntilIdle } from '../helpers/archive.ts'

it('undoes and reports a change of state/ from outside, on the only validator of a new project', async () => {
  const { cluster, file } = await startArchive('resident', 1)
  for (const name of ['january', 'february']) await file(name)
  await waitUntilIdle(cluster)
  tamper(cluster.node(0))
  expect(await file('march')).toBe('february=paid january=paid march=paid seed=paid')
  await expectReported(cluster.node(0), 1)
})
