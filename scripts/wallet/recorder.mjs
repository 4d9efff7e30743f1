// `node scripts/wallet/recorder.mjs NODE_DIR FILE` runs a node, and appends each party line message that reaches it to FILE.
// It listens below the contract, which misses the ledgers that its node does not execute.
import { appendFileSync } from 'node:fs'
import { decodeNplPayload, decodeSignedNpl } from '../../dist/base/codec/index.js'
import { loadConfig } from '../../dist/config/index.js'
import { NplBridge } from '../../dist/engine/replication/execution/npl-bridge.js'
import { startNode } from '../../dist/node/index.js'

const [dir, file] = process.argv.slice(2)
let newestSeq = 0
const { receive } = NplBridge.prototype
NplBridge.prototype.receive = function (bytes, from) {
  const { key: sender, payload } = decodeSignedNpl(bytes)
  const { seq, ordinal, data } = decodeNplPayload(payload)
  if (data !== null) {
    appendFileSync(file, `${JSON.stringify({ sender, seq, ordinal, text: Buffer.from(data).toString() })}\n`)
    if (seq > newestSeq) process.send?.(seq)
    newestSeq = Math.max(seq, newestSeq)
  }
  return receive.call(this, bytes, from)
}

const node = await startNode({ dir, config: await loadConfig(dir) })
const stop = () => node.stop().then(() => process.exit())
for (const event of ['SIGINT', 'SIGTERM', 'disconnect']) process.once(event, stop)
