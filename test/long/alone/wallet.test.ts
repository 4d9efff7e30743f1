import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'

const SLOW = { timeout: 1_800_000 }

async function check(signal: AbortSignal, ...options: string[]) {
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: process.env.HP_REGISTRY_CA_CERTS }
  const args = ['scripts/wallet/main.ts', ...options]
  const running = promisify(execFile)(process.execPath, args, { cwd: PACKAGE_DIR, env, signal })
  const { stdout, stderr, code = 0 } = await running.catch((error) => error)
  expect(stdout, stderr).toMatch(/^\{/)
  return { code, stderr, ...JSON.parse(stdout) }
}

it('the treasury signs 1,000 payments under faults, none twice, and passes an audit', SLOW, async ({ signal }) => {
  const result = await check(signal)
  const faults = { unsigned: 0, unrecorded: 0, paymentsTwice: 0, numbersTwice: 0, unconfirmed: 0, unnoticed: 0 }
  expect(result, result.stderr).toMatchObject({ code: 0, accepted: 1000, ...faults })
  expect(result.restarts).toBeGreaterThan(1)
})

it('the check fails for a wallet that signs in the request', SLOW, async ({ signal }) => {
  const result = await check(signal, '--wallet', 'scripts/wallet/signs-in-request.ts', '--payments', '200')
  expect(result.code).toBe(1)
  expect(result.paymentsTwice, result.stderr).toBeGreaterThan(0)
  expect(result.numbersTwice).toBeGreaterThan(0)
})
