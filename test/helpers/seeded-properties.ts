import * as fc from 'fast-check'
import { FIRST_SEED } from './long.ts'

fc.configureGlobal({ seed: FIRST_SEED })
