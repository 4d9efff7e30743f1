import { afterAll, vi } from 'vitest'
import { running } from '../../src/sdk/node/ledger-secrets.ts'

// Test files share their processes, and the next file must find no fake that this file has left.
afterAll(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
  vi.unstubAllGlobals()
  // The library sets this before each request, but some tests call an adapter without it.
  delete running.lineEnd
})
