/** Keeps the unreported faults of docs/development/patches.md in step with the lock file and with their tests. */
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { titlesIn } from '../helpers/test-titles.ts'

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')

const [, section = ''] = read('docs/development/patches.md').split(/^## Unreported bugs$/m)
const rows = section
  .split('\n')
  .filter((line) => line.startsWith('| `'))
  .map((line) => {
    const [, library, version, , file = '', title = ''] = line.split('|').map((cell) => cell.trim().replaceAll('`', ''))
    return { library, version, file, title }
  })

it('names the versions that are installed', () => {
  const { packages } = JSON.parse(read('package-lock.json'))
  expect(rows).not.toEqual([])
  expect(rows.filter(({ library, version }) => packages[`node_modules/${library}`]?.version !== version)).toEqual([])
})

it('names tests that exist', () => {
  expect(rows.filter(({ file, title }) => !titlesIn(file).includes(title))).toEqual([])
})

it('stays out of the package', () => {
  const { files } = JSON.parse(read('package.json'))
  expect(files.slice(files.indexOf('docs'))).toContain('!docs/development/patches.md')
})
