/** Runs `hp-container prepare` as the Compose file does, on hosts and with projects that are not quite right. */
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { makeTempDir } from '../../helpers/cluster.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { type Tree, writeTree } from '../../helpers/trees.ts'

const COMPOSE = readFileSync(new URL('../../../cfg/container/validators/compose.yaml', import.meta.url), 'utf8')
const FLAGS = /hp-container (prepare.*--validators)/.exec(COMPOSE)?.[1]?.split(' ') ?? []
const SCRIPT = { 'contract.json': '{ "binary": "bin/run" }', 'bin/run': '#!/bin/sh\n' }

const base = await makeTempDir()
let containers = 0

function makeContainer(project: Tree, tools: Tree = {}) {
  const cwd = writeTree(join(base, String(containers++)), { 'hp-container': `-> ${MAIN}`, ...tools })
  writeTree(join(cwd, 'project'), project)
  const words = 'localhost:1 --name localhost --dir data --key-file key --shared . --project project'.split(' ')
  const prepare = () => {
    const env = { ...process.env, PATH: `${cwd}:${process.env.PATH}` }
    const { status, stderr } = spawnSync(process.execPath, ['hp-container', ...FLAGS, ...words], { cwd, env })
    expect(existsSync(join(cwd, 'data')), String(stderr)).toBe(status === 0)
    return status === 0 ? 'prepared' : String(stderr)
  }
  return { cwd, prepare }
}

describe('founding in a container', { timeout: 300_000 }, () => {
  it.each([
    ['env', { 'contract.json': '{ "binary": "/usr/bin/env", "binargs": ["python9", "-B", "bin/run"] }' }],
    ['a bare name', { 'contract.json': '{ "binary": "python9", "binargs": ["bin/run"] }' }],
    ["a script's first line", { 'bin/run': '#!/usr/bin/env python9\n' }]
  ])('names an interpreter that the image lacks, and that %s asks for', (_, change) => {
    expect(makeContainer({ ...SCRIPT, ...change }).prepare()).toMatch(/python9.*PACKAGES/s)
  })

  it.each(['none', 'stdio'])('names the version of Python that the image lacks, with the adapter %s', (adapter) => {
    const json = JSON.stringify({ adapter, binary: 'python3', binargs: ['bin/run'] })
    const project = { ...SCRIPT, 'contract.json': json, '.python-version': '3.99' }
    expect(makeContainer(project).prepare()).toMatch(/lacks python3\.99.*PYTHON/s)
  })

  it("builds a project with another platform's packages, and leaves those as they are", () => {
    const { cwd, prepare } = makeContainer({
      'contract.json': '{ "binary": "node", "binargs": ["bin/run.js"], "build": ["node", "build.cjs"] }',
      'package.json': '{ "devDependencies": { "bundler": "file:vendor/bundler" } }',
      'build.cjs': 'require("fs").writeFileSync("bin/run.js", require("bundler"))',
      'vendor/bundler/package.json': '{ "name": "bundler", "version": "1.0.0" }',
      'vendor/bundler/index.js': 'module.exports = "// built"',
      'node_modules/bundler/index.js': 'throw new Error("installed for another platform")',
      'node_modules/@bundler/aix/package.json': '{ "name": "@bundler/aix", "os": ["aix"] }'
    })
    expect(prepare()).toBe('prepared')
    expect(readFileSync(join(cwd, 'data/bin/run.js'), 'utf8')).toBe('// built')
    expect(readdirSync(join(cwd, 'project/node_modules/@bundler'))).toEqual(['aix'])
  })
})
