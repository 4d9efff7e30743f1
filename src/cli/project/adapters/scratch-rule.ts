/**
 * Keeps a deploy from changing how a command runs. Up to release 0.10, the stdio adapter ignored `local`, so those files are
 * agreed data. And a read whose attempts to write have failed quietly would now be refused.
 */
import { SCRATCH_ARGUMENT } from '../../../adapters/options.js'
import { keepOff } from './keep-off.js'

export const KEEPS_NO_SCRATCH =
  'the command runs as before: "scratch": true in "adapteroptions" gives it empty folders for each run, reads that may write scratch files, and agreed bytes in libgcrypt'

export const withScratchRule = keepOff('stdio', 'scratch', SCRATCH_ARGUMENT)
