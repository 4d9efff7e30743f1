import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { startNetwork } from '../../../src/sdk/testing.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { NEEDS_PYTHON } from '../../helpers/needs.ts'
import { findPython } from '../../helpers/python.ts'
import { writeTree } from '../../helpers/trees.ts'

const SDK = join(PACKAGE_DIR, 'dist/sdk')
const PROJECT = {
  'contract.json': '\uFEFF{"env": {"SHOP": "north", "MODE": "live"}}',
  'bin/contract.mjs': `import { serve } from ${JSON.stringify(join(SDK, 'contract.js'))}
const early = process.env.SHOP
serve(() => [early, process.env.SHOP, process.env.MODE])`,
  'bin/contract.py': `import os
from hp_contract import serve
early = os.getenv("SHOP")
serve(lambda request, ledger: [early, os.getenv("SHOP"), os.getenv("MODE")])`
}

it("the Node.js harness sets the project's env while the contract runs, and keeps the test's values", async () => {
  vi.stubEnv('MODE', 'trial')
  onTestFinished(() => void vi.unstubAllEnvs())
  const network = await startNetwork(join(writeTree(await makeTempDir(), PROJECT), 'bin/contract.mjs'))
  expect(await network.user('ann').request('x')).toEqual(['north', 'north', 'trial'])
  expect(process.env.SHOP).toBeUndefined()
})

it("the Python harness sets the project's env in the same way", NEEDS_PYTHON, async () => {
  const script = `import os, hp_testing
print(*hp_testing.Network("bin/contract.py").user("ann").request("x"), os.getenv("SHOP"))`
  const options = { cwd: writeTree(await makeTempDir(), PROJECT), env: { PYTHONPATH: SDK, MODE: 'trial' } }
  expect(String(execFileSync(findPython(), ['-Bc', script], options))).toBe('north north trial None\n')
})
