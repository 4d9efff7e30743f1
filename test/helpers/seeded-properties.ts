import fc from 'fast-check'
import { IS_LONG } from './long.js'

// A change must not fail CI by chance. Long runs draw their seeds, and fast-check prints the one that fails.
if (!IS_LONG) fc.configureGlobal({ seed: 1 })
