import type { Logger } from 'pino'
import { expect, it, vi } from 'vitest'
import { AdapterWarnings } from '../../../src/contract/run/adapter-warnings.ts'

it("reports a server that did not start once, with the server's own last lines", () => {
  const warn = vi.fn()
  const warnings = new AdapterWarnings({ warn } as unknown as Logger)
  const stderr =
    'Error: no key\n    at main (/bin/app.js:1:7)\n[adapter] The start fails: the server ended with 1\nlater\n'
  warnings.pass(stderr, 'loading\n', 7)
  warnings.pass(stderr, 'loading again\n', 8)
  expect(warn.mock.calls).toEqual([
    [{ seq: 7 }, 'the adapter warns: the server ended with 1. Its last lines: loading | Error: no key']
  ])
})
