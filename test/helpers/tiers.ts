/** `npm test` runs the quick tier, `.ci/run` adds the tier `ci`, and a release adds the long one. */
export const TIERS = ['quick', 'ci', 'long'] as const
export type Tier = (typeof TIERS)[number]

/** The tier of a test file, by its path in the repository. */
export function tierOf(file: string): Tier {
  if (/^test\/(unit|smoke)\//.test(file)) return 'quick'
  return file.startsWith('test/long/') ? 'long' : 'ci'
}
