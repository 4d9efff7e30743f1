import { expect, it } from 'vitest'
import { describeChanges } from '../../../src/cli/deploy/changes.ts'
import { describeTextChanges, type ProgramOnDisk } from '../../../src/cli/deploy/text-diff.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { writeTree } from '../../helpers/trees.ts'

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
    ...['=== bin/data', 'not shown: it is large, or not text'],
    ...['=== bin/long', '@@ line 1', 'not shown: 101 more lines'],
    ...['=== bin/map', '@@ line 1', 'not shown: an added line of 600 characters', '\\ No newline at end of file']
  ])
})

it('shows the characters that have no shape', async () => {
  const to = await programOf({ 'a\u200b': '\ufeffif (admin\u200b, \u3164) run("\u{e0041}\u200f é")\n' })
  expect(await describeTextChanges(await programOf({}), to)).toEqual([
    ...['', '=== bin/a\\u{200b}', '@@ line 1'],
    '+\\u{feff}if (admin\\u{200b}, \\u{3164}) run("\\u{e0041}\\u{200f} é")'
  ])
})

it('lets no long line hide the changes beside it', async () => {
  const long = 'x'.repeat(600)
  const from = await programOf({ code: `${long}\na\n` })
  const to = await programOf({ code: `${long}\nb\n//${long}\n` })
  expect((await describeTextChanges(from, to)).slice(3)).toEqual([
    'not shown: an unchanged line of 600 characters',
    ...['-a', '+b', 'not shown: an added line of 602 characters']
  ])
})

it.each([
  ['npm', 'node_modules/a', 'packages/server/src/index.js'],
  ['pip', 'click', 'main.py']
])("shows the author's files although %s has installed more than are shown", async (_, installed, own) => {
  const packages = Array.from({ length: 50 }, (_, index) => [`${installed}/${index}`, 'x'])
  const from = await programOf({})
  const to = await programOf({ ...Object.fromEntries(packages), [own]: 'x' })
  expect(await describeTextChanges(from, to)).toContain(`=== bin/${own}`)
  expect(Object.fromEntries(await describeChanges(from, to)).changes).toContain(`added   bin/${own}`)
})

it.each([
  ['an older Vite', '//#region ../'],
  ['esbuild or Vite', '// ']
])("shows the author's lines although %s has put a new library into their bundle", async (_, mark) => {
  const module = (name: string, text: string) => `${mark}${name}\n${text}`
  const [first, second] = [module('web/a.ts', 'a\n'), module('web/b.ts', 'b\n')]
  const library = module('vendor/seal.js', 'library\n'.repeat(2500))
  const from = await programOf({ page: first + second + module('web/gone.ts', '') })
  const to = await programOf({ page: `${second}${library}${first}steal(key)\n${first}` })
  const lines = (await describeTextChanges(from, to)).filter((line) => !line.includes(mark))
  expect(lines.slice(2)).toEqual([
    ...['== web/a.ts', '@@ line 2504', ' a', '+steal(key)'],
    ...['== web/a.ts (part 2)', '@@ line 2507', '+a'],
    '== web/gone.ts: removed',
    ...['== vendor/seal.js', 'not shown: more than 50 lines differ'],
    'not shown: the modules are in a different order'
  ])
})
