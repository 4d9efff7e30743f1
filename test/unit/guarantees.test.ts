/** Keeps the tables in docs/development/guarantees.md in step with the guarantees and with the tests that it names. */
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { titlesIn } from '../helpers/test-titles.ts'
import { tierOf } from '../helpers/tiers.ts'

const urlOf = (path: string): URL => new URL(`../../${path}`, import.meta.url)
const read = (path: string): string => readFileSync(urlOf(path), 'utf8')

const [promises = '', notPromised] = read('docs/guarantees.md').split('\n## Not promised\n')
/** A bold phrase names a guarantee or an attacker. */
const names = [...promises.matchAll(/\*\*(.+?)\.?\*\*/g)].map(([, name]) => name)

/** A table's rows after its head. A row without a name continues the guarantee above it. */
const rowsOf = (table: string) =>
  table
    .split('\n')
    .filter((line) => line.startsWith('|'))
    .slice(2)
    .map((line) => {
      const [, name = '', file = '', title = ''] = line.split('|').map((cell) => cell.trim())
      return { name, file: file.replaceAll('`', ''), title }
    })

const [rows = [], featureRows = []] = read('docs/development/guarantees.md')
  .split('\n## Promises of features\n')
  .map(rowsOf)
const allRows = [...rows, ...featureRows]

it('every guarantee has a row, in the order of the manual, and every row has a guarantee', () => {
  expect(notPromised).toBeDefined()
  expect(names).not.toEqual([])
  expect(rows.map(({ name }) => name).filter((name) => name !== '')).toEqual(names)
})

it('every group of guarantees names a test of its own rows as its judge', () => {
  for (const group of promises.split(/^## /m).slice(1)) {
    let isInGroup = false
    const files = rows.flatMap(({ name, file }) => {
      if (name !== '') isInGroup = group.includes(`**${name}**`) || group.includes(`**${name}.**`)
      return isInGroup ? [file] : []
    })
    const judges = files.filter((file) => group.includes(`\`${file}\``))
    expect(judges, group.split('\n')[0]).not.toEqual([])
  }
})

it('every promise of a feature links to the page that makes it', () => {
  expect(featureRows).not.toEqual([])
  expect(featureRows.filter(({ name }) => !/^(\[.+\]\(\.\.\/.+\))?$/.test(name))).toEqual([])
})

it('every row names a test that exists', () => {
  expect(allRows.filter(({ file, title }) => !titlesIn(file).includes(title))).toEqual([])
})

it('every guarantee has a test that CI runs', () => {
  const untested = new Set(allRows.map(({ name }) => name).filter((name) => name !== ''))
  let guarantee = ''
  for (const { name, file } of allRows) {
    guarantee = name || guarantee
    if (tierOf(file) !== 'long') untested.delete(guarantee)
  }
  expect([...untested]).toEqual([])
})
