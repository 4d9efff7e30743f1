/**
 * What a receipt shows of a ledger's header. The rest is hidden behind a hash, because the hashes of the users and of
 * the state would confirm guesses about other users. Browsers load this file.
 */
export const SUMMARY_DOMAIN = 'hp-p2p/ledger-summary/1'

const AT = { seq: 32, status: 40, outputsRoot: 41, configHash: 73, proposals: 105, whole: 106 }
/** Every header is longer. */
export const SUMMARY_BYTES = 138

export interface HeaderSummary {
  networkId: Uint8Array
  seq: number
  /** The header's `resultStatus`. */
  status: number
  outputsRoot: Uint8Array
  configHash: Uint8Array
  /** How many proposals the ledger is built from. */
  proposals: number
}

/** @param whole the hash of the whole header @param bytes are all overwritten. A node saves time with pooled memory. */
export function encodeSummary(summary: HeaderSummary, whole: Uint8Array, bytes: Uint8Array) {
  bytes.set(summary.networkId)
  new DataView(bytes.buffer, bytes.byteOffset).setBigUint64(AT.seq, BigInt(summary.seq))
  bytes[AT.status] = summary.status
  bytes.set(summary.outputsRoot, AT.outputsRoot)
  bytes.set(summary.configHash, AT.configHash)
  bytes[AT.proposals] = summary.proposals
  bytes.set(whole, AT.whole)
  return bytes
}

/** @param bytes exactly `SUMMARY_BYTES` */
export function decodeSummary(bytes: Uint8Array): HeaderSummary {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  return {
    networkId: bytes.subarray(0, AT.seq),
    seq: Number(view.getBigUint64(AT.seq)),
    status: view.getUint8(AT.status),
    outputsRoot: bytes.subarray(AT.outputsRoot, AT.configHash),
    configHash: bytes.subarray(AT.configHash, AT.proposals),
    proposals: view.getUint8(AT.proposals)
  }
}
