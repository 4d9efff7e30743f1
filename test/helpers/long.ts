import { skipFor } from './needs.js'

/** True in `npm run test:long`: tests that have a short form do all that they can. */
export const IS_LONG = process.env.HP_LONG !== undefined

/** Options of a test that has no short form. */
export const ONLY_LONG = skipFor(IS_LONG ? null : 'left to `npm run test:long`')

/** Options of a test of an old release. CI tests the previous one alone, so that it does not grow with each release. */
export const forRelease = (isPrevious: boolean) => (isPrevious ? {} : ONLY_LONG)
