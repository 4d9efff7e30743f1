import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'

const read = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
const locked = Object.entries<{ version: string; integrity?: string; resolved?: string }>(
  JSON.parse(read('package-lock.json')).packages
).filter(([path]) => path !== '')

it('locks every package by its checksum, and names no registry', () => {
  expect(locked.filter(([, { integrity, resolved }]) => integrity === undefined || resolved !== undefined)).toEqual([])
})

it('decides about every install script, so that npm warns of none in a clone', () => {
  const scripted = locked.filter(([, entry]) => 'hasInstallScript' in entry)
  const names = scripted.map(([path]) => path.replace(/.*node_modules\//, ''))
  expect(Object.keys(JSON.parse(read('package.json')).allowScripts)).toEqual(expect.arrayContaining(names))
})

describe('what is bundled', () => {
  const { components } = JSON.parse(read('dist/program/sbom.cdx.json'))
  const listed = components.map(({ name, version }: Record<string, string>) => `${name} ${version}`)

  it('is in the bill of materials, by the paths that the library bundles name', () => {
    const bundles = read('dist/library/index.js') + read('dist/library/client.js')
    const folders = new Set(bundles.match(/(?<=^\/\/ )(\S*node_modules\/(@[^/]+\/)?[^/]+)/gm))
    const versions = new Map(locked.map(([path, { version }]) => [path, version]))
    const found = [...folders].map((path) => `${path.replace(/.*node_modules\//, '')} ${versions.get(path)}`)
    expect(found.length).toBeGreaterThan(80)
    expect(found.filter((each) => !listed.includes(each))).toEqual([])
  })

  it('has its licence texts', () => {
    const entries = read('dist/program/LICENSES.txt').split(/\n\n-{80}\n\n/)
    expect(entries.pop()).toMatch(/^Apache License\s+Version 2\.0/)
    expect(entries.map((entry) => entry.replace(/ \(.*/s, ''))).toEqual(listed)
    expect(
      entries.filter((entry) => !/copyright|Apache|public domain|Blue Oak/i.test(entry.replace(/.*\n/, '')))
    ).toEqual([])
    expect(entries.find((entry) => entry.startsWith('libsodium '))).toContain('Frank Denis')
    expect(entries.find((entry) => entry.startsWith('LevelDB '))).toContain('The LevelDB Authors')
    expect(entries.find((entry) => entry.startsWith('Snappy '))).toContain('Google Inc.')
  })
})
