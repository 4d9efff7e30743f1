import { expect, it, onTestFinished, vi } from 'vitest'
import { FileFetch } from '../../../../src/governance/join/fetch-files.ts'
import { type Network, RequestError } from '../../../../src/network/index.ts'

const USUAL_FIRST_BYTE_MS = 10_000

it.each([
  ['a deployed program', { program: '01'.repeat(32) }, 10_000],
  ['the original program, which the peer has to read first', {}, 60_000]
])('gives up a lost request to the only source for the files of %s', async (_name, which, afterMs) => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const request: Network['request'] = async (_peer, _service, _body, options) => {
    await new Promise((resolve) => setTimeout(resolve, options?.timeouts?.firstByteMs ?? USUAL_FIRST_BYTE_MS))
    throw new RequestError('timeout', 'no answer')
  }
  const startMs = performance.now()
  const { signal } = new AbortController()
  const fetch = new FileFetch({ network: { request }, sources: () => ['peer'], signal, ...which })
  const failedMs = fetch.manifest().catch(() => performance.now() - startMs)
  await vi.runAllTimersAsync()
  expect(await failedMs).toBe(afterMs)
})
