import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { NEEDS_PYTHON } from '../helpers/needs.ts'
import { findPython } from '../helpers/python.ts'

const fileOf = (path: string) => new URL(path, import.meta.url).pathname

it('the Python client withstands silent and lying nodes, proxies, threads and forks', {
  ...NEEDS_PYTHON,
  timeout: 300_000
}, async () => {
  const args = ['-B', '-S', fileOf('../fixtures/clients/false_nodes.py')]
  const env = { PYTHONPATH: fileOf('../../dist/sdk') }
  expect((await promisify(execFile)(findPython(), args, { env })).stderr).toMatch(/Ran 31 tests.*\bOK\b/s)
})
