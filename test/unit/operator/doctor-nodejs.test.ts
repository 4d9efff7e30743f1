import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { toArguments } from '../../../src/adapters/arguments.ts'
import { ADAPTER_FILE } from '../../../src/adapters/options.ts'
import { createContractDir, loadConfig } from '../../../src/config/index.ts'
import { findOtherNodejs } from '../../../src/governance/programs/other-nodejs.ts'
import { examineProgram } from '../../../src/operator/diagnosis/program.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { writeTree } from '../../helpers/trees.ts'
import { STATUS } from './admin-api/fake-source.ts'

it("finds a program's Node.js that is not this one", async () => {
  const dir = mkdtempSync(join(tmpdir(), 'hp-nodejs-'))
  onTestFinished(() => rmSync(dir, { recursive: true }))
  const other = join(dir, 'other/node')
  writeTree(dir, { 'other/node': '#!/bin/sh', 'same/node': `-> ${process.execPath}`, 'bin/main.js': `#!${other}\n` })
  const find = (binary: string, ...args: string[]) => findOtherNodejs({ binary, args }, dir)
  const adapt = (...words: string[]) =>
    find(process.execPath, ADAPTER_FILE, ...toArguments({ name: 'http', options: {}, words }))
  for (const found of [find(other), find('bin/main.js'), adapt(other, 'bin/app.js'), adapt('bin/main.js')])
    expect(await found).toBe(other)
  for (const found of [find(join(dir, 'same/node')), find('/bin/sh'), find('missing'), adapt('node', 'bin/app.js')])
    expect(await found).toBeNull()
})

it("advises a restart if the node's own Node.js has been removed", async () => {
  const dir = join(await makeTempDir(), 'node')
  await createContractDir(dir)
  const { execPath } = process
  onTestFinished(() => void Object.assign(process, { execPath }))
  const binary = '/nonexistent/bin/node'
  const node = {
    config: await loadConfig(dir, { checkFiles: false }),
    gateway: { recentRequests: { failures: null }, settledRequests: { failures: null } },
    chain: { agreed: {} },
    engine: { status: { partyLine: { note: null, rejected: new Map() } } },
    programs: {
      problem: null,
      installedOr: () => ({ binary, args: [] }),
      settingsOr: () => [],
      faults: { reports: [] }
    },
    reads: { failure: { isLasting: true, reason: 'it cannot start' } }
  }
  const advise = () => examineProgram(node as never, STATUS)[0]?.advice
  expect(advise()).toMatch(/^install it/)
  process.execPath = binary
  expect(advise()).toMatch(/^restart the node/)
})
