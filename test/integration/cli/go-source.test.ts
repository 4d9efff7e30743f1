import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { updateLibraries } from '../../../src/cli/project/libraries.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { type Tree, writeTree } from '../../helpers/trees.ts'

const MAIN = 'package main\nimport "example.org/shop/hp"\nvar options = hp.Options{Migrations: steps}\n'

async function readSourceAfterUpdate(files: Tree): Promise<string | null> {
  const project = writeTree(await makeTempDir(), { 'hp/hp.go': '', 'main.go': MAIN, ...files })
  await updateLibraries(project)
  const path = join(project, 'source.go')
  return existsSync(path) ? readFileSync(path, 'utf8') : null
}

it('new libraries give a Go project with migrations its source.go', async () => {
  expect(await readSourceAfterUpdate({})).toMatch(/"example\.org\/shop\/hp".*hp\.Source = /s)
})

it('new libraries replace no source.go, and embed no source without need', async () => {
  expect(await readSourceAfterUpdate({ 'source.go': 'package main' })).toBe('package main')
  expect(await readSourceAfterUpdate({ 'own.go': 'func init() { hp.Source = own }' })).toBeNull()
  expect(await readSourceAfterUpdate({ 'main.go': MAIN.replace('Migrations: steps', '') })).toBeNull()
})
