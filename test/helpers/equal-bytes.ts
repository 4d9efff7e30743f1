import { isDeepStrictEqual } from 'node:util'
import { expect } from 'vitest'

// Vitest compares byte arrays entry by entry and twice over, which takes seconds for a megabyte.
// Arrays that differ are still left to vitest, so each matcher keeps its own rules for them.
expect.addEqualityTesters([(a, b) => (a instanceof Uint8Array && isDeepStrictEqual(a, b)) || undefined])
