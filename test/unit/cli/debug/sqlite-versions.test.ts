import { expect, it } from 'vitest'
import { answerRequest, remoteResult } from '../../../../src/engine/replication/differences/wire.ts'
import { compareResults, describeComparison } from '../../../../src/storage/compare/compare.ts'
import { LocalResult } from '../../../../src/storage/compare/result.ts'
import { openState } from './helpers.ts'

async function makeResult(content: string, sqliteVersion?: string): Promise<LocalResult> {
  const { state, write } = await openState()
  await write({ 'db.sqlite': content })
  const before = state.committedTree
  const after = state.scannedTree ?? before
  return new LocalResult({ failure: null, outputs: [], sqliteVersion, before, after, dir: state.stateDir })
}

it("names both versions of SQLite if a peer's database and version differ", async () => {
  const own = await makeResult('one way', '3.40.1')
  const report = async (content: string, version?: string) => {
    const other = await makeResult(content, version)
    const remote = remoteResult(1, (request) => answerRequest(request, async () => other))
    return describeComparison(await compareResults(own, remote), ['here', 'there']).join('\n')
  }
  expect(await report('another', '3.50.4')).toMatch(
    /same on all validators, differs\n +here: +3.40.1\n +there: 3.50.4$/
  )
  for (const version of ['3.40.1', undefined]) expect(await report('another', version)).not.toContain('validators')
  expect(await report('one way', '3.50.4')).toBe('')
})

it('names them too if only an answer differs', async () => {
  const { parts } = await makeResult('the same')
  const answering = (answer: string, sqliteVersion: string) =>
    new LocalResult({ ...parts, sqliteVersion, outputs: [{ user: 'ab'.repeat(32), content: Buffer.from(answer) }] })
  const comparison = await compareResults(
    answering('79.1983333333333', '3.50.4'),
    answering('79.19833333333332', '3.53.0')
  )
  expect(describeComparison(comparison, ['here', 'there']).join('\n')).toMatch(/here: +3.50.4\n +there: 3.53.0$/)
})
