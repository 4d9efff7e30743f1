import { expect, it } from 'vitest'
import { describeTextChanges, type ProgramOnDisk } from '../../../src/cli/deploy/text-diff.js'
import { makeTempDir } from '../../helpers/cluster.js'
import { writeTree } from '../../helpers/trees.js'

async function programOf(tree: Record<string, string>): Promise<ProgramOnDisk> {
  const files = Object.entries(tree).map(([name, text]) => ({
    path: `bin/${name}`,
    bytes: text.length,
    executable: false,
    hash: text
  }))
  return { binary: '', args: [], files, bin: await writeTree(await makeTempDir(), tree) }
}

it('shows changed lines as harmless text, and names all that it leaves out', async () => {
  const from = await programOf({ code: 'a\nb\n', gone: 'x', same: 'x' })
  const to = await programOf({
    code: 'a\n\x1b[2Kc\n',
    data: '\0',
    long: '\n'.repeat(400),
    map: 'x'.repeat(600),
    same: 'x'
  })
  const lines = (await describeTextChanges(from, to)).filter((line) => line.length > 1)
  expect(lines).toEqual([
    ...['=== bin/code', '@@ line 1', ' a', '-b', '+\\x1b[2Kc'],
    ...['=== bin/data', 'not shown: it is large, or no text'],
    ...['=== bin/long', '@@ line 1', 'not shown: 101 more lines'],
    ...['=== bin/map', 'not shown: a changed line has more than 500 characters']
  ])
})
