import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, it, onTestFinished, vi } from 'vitest'
import { findSandboxLack } from '../../../src/contract/index.ts'
import { DEFAULT_LIMITS } from '../../../src/contract/limits.ts'
import { ContractRunner } from '../../../src/contract/runner.ts'
import { examineSurroundings, SandboxWatch } from '../../../src/operator/diagnosis/sandbox.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { skipFor } from '../../helpers/needs.ts'
import { PATIENCE_MS } from '../../helpers/wait.ts'

const WORKING = `#!/bin/sh\nPATH='${process.env.PATH}' exec bwrap "$@"\n`
const FORBIDDEN = '#!/bin/sh\necho "bwrap: setting up uid map: Permission denied" >&2; exit 1\n'

it(
  'names a sandbox that breaks under a running node, until it works again',
  skipFor(await findSandboxLack()),
  async () => {
    const [dir, tools] = [await makeTempDir(), await makeTempDir()]
    const install = (script: string) => writeFile(join(tools, 'bwrap'), script, { mode: 0o755 })
    await install(WORKING)
    vi.stubEnv('PATH', `${tools}:${process.env.PATH}`)
    onTestFinished(() => void vi.unstubAllEnvs())
    const contract = new ContractRunner({
      dir,
      binary: '/bin/sh',
      args: [],
      publicKey: '0'.repeat(64),
      logDir: join(dir, 'log'),
      limits: DEFAULT_LIMITS,
      log: pino({ level: 'silent' })
    })
    onTestFinished(() => contract.stop())
    await contract.start()
    const examine = () => examineSurroundings(contract, ['requests'])[0]
    expect(examine()).toMatchObject({ name: 'sandbox', state: 'ok' })

    await install(FORBIDDEN)
    new SandboxWatch({ contract, lastExecution: { seq: 1, status: 'failed', reason: '', durationMs: 1 } }).poll()
    await expect.poll(examine, { timeout: PATIENCE_MS }).toMatchObject({
      code: 'no-sandbox',
      state: 'problem',
      breaks: ['requests'],
      found: expect.stringContaining('uid map: Permission denied')
    })
    expect(contract.sandbox.active).toBe(true)

    await install(WORKING)
    await contract.probeSandbox()
    expect(examine()).toMatchObject({ state: 'ok' })
  }
)
