/** A script that the node injects into Node.js contracts of the `hotpocket` interface, so that they can exit. */

import { CONTROL_FD, NPL_FD } from './stdin.ts'

/** The control message by which a contract announces that it has stopped reading the party line. */
export const NPL_END = 'npl_end'
/** The control message by which a contract says that the SIGKILL which follows is its own. */
export const OWN_KILL = 'own_kill'
export const PRELOAD_NAME = 'npl-end.cjs'

/**
 * Node.js loads this script before the contract.
 *
 * hotpocket-nodejs-contract always has a read of the party line pending, and Node.js cannot exit during a read. From
 * outside, such a contract looks like one that still waits. The script tells the node when the library closes its stream
 * or the process exits, and the node then ends the read. It also tells when the contract is about to kill itself.
 */
export const PRELOAD = `'use strict'
const fs = require('fs')
const { createReadStream, writeSync } = fs

// The contract and its children see only the agreed options.
const agreed = (process.env.NODE_OPTIONS || '').replace(/--require "(\\\\.|[^"])*${PRELOAD_NAME}" ?/, '')
if (agreed === '') delete process.env.NODE_OPTIONS
else process.env.NODE_OPTIONS = agreed

function tell(type) {
  try {
    writeSync(${CONTROL_FD}, '{"type":"' + type + '"}')
  } catch {}
}
const endReading = () => tell('${NPL_END}')

const { kill } = process
process.kill = function (pid, signal) {
  const isOwn = [0, process.pid].includes(Math.abs(pid))
  if (isOwn && (signal === 'SIGKILL' || signal === 9)) tell('${OWN_KILL}')
  return kill.apply(this, arguments)
}

fs.createReadStream = function (path, options) {
  const stream = createReadStream.apply(this, arguments)
  if (!options || options.fd !== ${NPL_FD}) return stream
  const { destroy } = stream
  stream.destroy = function () {
    endReading()
    return destroy.apply(this, arguments)
  }
  process.once('exit', endReading)
  return stream
}
`

/** The variable reaches Node.js also through a shebang line or a shell script. */
export function withPreload(env: Record<string, string>, path: string): Record<string, string> {
  const option = `--require "${path.replace(/["\\]/g, '\\$&')}"`
  return { ...env, NODE_OPTIONS: [option, env.NODE_OPTIONS].filter(Boolean).join(' ') }
}
