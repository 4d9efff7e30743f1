/** `npm test` runs the quick set. The two sets together are `npm run test:all`. */
export type TestSet = 'quick' | 'rest'

const QUICK_FOLDERS = /^test\/(unit|fuzz|smoke)\//
const MARKED_SLOW = /^\/\/ Slow: /m

/** The set of a test file, by its path in the repository and its text. */
export function setOf(file: string, text: string): TestSet {
  return QUICK_FOLDERS.test(file) && !MARKED_SLOW.test(text) ? 'quick' : 'rest'
}
