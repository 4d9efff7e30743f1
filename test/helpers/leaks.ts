import { expect } from 'vitest'
import type { CheckReport } from '../../src/cli/debug/check/report.ts'
import { callCli } from './call-cli.ts'

export const LEAKY = 'test/fixtures/contracts/leaky.py'
export const PLANTED = 'clock random map-order pid path host-name directory-order descriptors locale node-key'.split(
  ' '
)

export async function check(...args: string[]): Promise<CheckReport> {
  const { code, stdout, stderr } = await callCli(['check', '--rounds', '1', ...args, '--json'])
  if (stdout === '') throw new Error(stderr)
  const report = JSON.parse(stdout) as CheckReport
  expect(code).toBe(report.ok ? 0 : 1)
  return report
}

export const leaksOf = ({ leaks }: CheckReport) =>
  leaks.map(({ cause, differences }) => `${cause} in ${differences[0]?.what}`)

export const lacks = (await check('counter')).notes
