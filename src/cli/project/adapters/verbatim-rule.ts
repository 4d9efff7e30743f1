/**
 * Keeps a deploy from changing the requests that a server gets. Up to release 0.8, nodes unpacked bodies in gzip, which the
 * server may be unable to do. They also dropped a header such as `X_User`, which may pass for one that only a proxy may set.
 */
import { VERBATIM_ARGUMENT } from '../../../adapters/options.js'
import { keepOff } from './keep-off.js'

export const KEEPS_UNPACKING =
  'nodes go on unpacking gzip bodies for this server, and dropping headers with an underscore: "verbatim": true in "adapteroptions" gives it what the client sent'

export const withVerbatimRule = keepOff('http', 'verbatim', VERBATIM_ARGUMENT)
