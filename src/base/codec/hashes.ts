/**
 * The hashes that link the chain: of the genesis, a config, a ledger, and a ledger's users, inputs and outputs. Each
 * has its own domain, so that one kind of value never passes for another. All nodes must compute them alike, so a
 * change here is a change of the protocol. See protocols/ledger.md, "Hashes".
 */

import { blake3Hex, taggedHash } from '../crypto/index.ts'
import type {
  ConsensusConfig,
  Genesis,
  Hash,
  Ledger,
  LedgerHeader,
  LedgerInput,
  PublicKey,
  UserOutput
} from '../model/index.ts'
import { rulesOf } from '../model/inputs/index.ts'
import { ANSWERS_KEY } from '../model/reserved-keys.ts'
import { carriedIn, type Retry } from '../model/retry.ts'
import { checkInteger, HASH_BYTES, hashToBytes, hexToBytes, KEY_BYTES, writeHash } from './canonical.ts'
import { encodePublicConfig, encodePublicGenesis } from './genesis.ts'
import { encodeLedgerHeader, RESULT_STATUSES } from './header.ts'
import { sortOutputs } from './outputs.ts'
import * as pb from './pb/ledger.ts'
import { AnswersRecord } from './receipts/answers-record.ts'
import { encodeSummary, SUMMARY_BYTES, SUMMARY_DOMAIN } from './receipts/header-summary.ts'
import { retryToPb } from './retry.ts'

/** Domain of each hash; a zero byte and the hashed bytes follow. */
const HASH_DOMAINS = {
  genesis: 'hp-p2p/genesis/1',
  config: 'hp-p2p/config/1',
  ledger: 'hp-p2p/ledger/1',
  users: 'hp-p2p/users/1',
  inputs: 'hp-p2p/inputs/1',
  retry: 'hp-p2p/retry/1',
  outputs: 'hp-p2p/outputs/1'
} as const

/** The name of a network: hash of its genesis. @throws CodecError */
export function networkIdOf(genesis: Genesis): Hash {
  return taggedHash(HASH_DOMAINS.genesis, encodePublicGenesis(genesis))
}

/** @throws CodecError */
export function configHashOf(config: ConsensusConfig): Hash {
  return taggedHash(HASH_DOMAINS.config, encodePublicConfig(config))
}

/** An import checks each hash twice, and would otherwise encode a header again that it has just decoded. */
const decodedHashes = new WeakMap<LedgerHeader, Hash>()

/** @throws CodecError */
export function ledgerHashOf(header: LedgerHeader): Hash {
  return decodedHashes.get(header) ?? hashHeader(encodeLedgerHeader(header), header)
}

/** Hash of a ledger from the exact bytes of its header, and what they decode to. That must not change afterwards. */
export function ledgerHashOfBytes(bytes: Uint8Array, header: LedgerHeader): Hash {
  const hash = hashHeader(bytes, header)
  decodedHashes.set(header, hash)
  return hash
}

function hashHeader(bytes: Uint8Array, header: LedgerHeader): Hash {
  return taggedHash(hasSummary(header) ? SUMMARY_DOMAIN : HASH_DOMAINS.ledger, hashedHeaderOf(header, bytes))
}

/** Receipts show the hashed bytes to users, who must see neither hashes of other users' data nor salted proposals. */
const hasSummary = ({ taken, isSalted }: LedgerHeader): boolean => taken !== undefined || isSalted === true

/** The bytes of which a ledger's hash is made: the header, or its summary. */
export function hashedHeaderOf(header: LedgerHeader, bytes = encodeLedgerHeader(header)): Uint8Array {
  if (!hasSummary(header)) return bytes
  const { networkId, seq, result, proposals } = header
  const summary = {
    networkId: hashToBytes(networkId),
    seq,
    status: RESULT_STATUSES.indexOf(result.status),
    outputsRoot: hashToBytes(result.outputsRoot),
    configHash: hashToBytes(result.configHash),
    proposals: proposals.length
  }
  return encodeSummary(summary, hashToBytes(taggedHash(HASH_DOMAINS.ledger, bytes)), Buffer.allocUnsafe(SUMMARY_BYTES))
}

/** The last user list is cached, because consecutive ledgers share it and each hashes it several times. */
let lastUsers: { users: readonly PublicKey[]; hash: Hash } = { users: [], hash: taggedHash(HASH_DOMAINS.users) }

/**
 * Hash of the users, which must be in their order: ascending. The array must not change afterwards.
 *
 * @throws CodecError for a malformed key
 */
export function usersHashOf(users: readonly PublicKey[]): Hash {
  const isSame = users.length === lastUsers.users.length && users.every((key, index) => key === lastUsers.users[index])
  if (!isSame) lastUsers = { users, hash: hashUsers(users) }
  return lastUsers.hash
}

function hashUsers(users: readonly PublicKey[]): Hash {
  const wrong = users.find((key) => key.length !== 2 * KEY_BYTES)
  if (wrong !== undefined) hexToBytes(wrong, KEY_BYTES, 'user key')
  return taggedHash(HASH_DOMAINS.users, hexToBytes(users.join(''), users.length * KEY_BYTES, 'user keys'))
}

/** Weak entries are costly to collect, so a smaller content is hashed again instead. */
const CACHED_CONTENT_BYTES = 1024
const contentHashes = new WeakMap<Uint8Array, Hash>()

/** Several candidates for one ledger may hold the same content, which must not change. */
function contentHashOf(content: Uint8Array): Hash {
  if (content.length < CACHED_CONTENT_BYTES) return blake3Hex(content)
  return contentHashes.getOrInsertComputed(content, () => blake3Hex(content))
}

/** The offsets within the hashed bytes of one input, which begin with its user's key. */
const ROW = { id: 32, content: 64, untilSeq: 96, bytes: 104 }
const inputsHashes = new WeakMap<readonly LedgerInput[], Hash>()

/**
 * Hash of the inputs in the order given: user key, id, hash of the content and untilSeq of each. A list is hashed once
 * on its way from consensus into the store, and must not change afterwards.
 *
 * @throws CodecError
 */
export function inputsHashOf(inputs: readonly LedgerInput[]): Hash {
  if (inputs.length === 0) return EMPTY_INPUTS_HASH
  const known = inputsHashes.get(inputs)
  if (known !== undefined) return known
  const rows = Buffer.allocUnsafe(inputs.length * ROW.bytes).fill(0)
  let at = 0
  let lastUser: PublicKey | undefined
  for (const input of inputs) {
    const { user, id, untilSeq } = input
    const rules = rulesOf(input)
    if (at > 0 && user === lastUser) rows.copyWithin(at, at - ROW.bytes, at - ROW.bytes + KEY_BYTES)
    else writeHash(rows, at, user, 'user key')
    writeHash(rows, at + ROW.id, id, 'input id')
    writeHash(rows, at + ROW.content, contentHashOf(rules.hashedBytesOf(input)), 'hash')
    if (untilSeq !== 0) {
      rows.writeBigUInt64BE(BigInt(checkInteger(untilSeq, 0, Number.MAX_SAFE_INTEGER, 'untilSeq')), at + ROW.untilSeq)
    }
    // The first byte of untilSeq is always zero, which leaves room for the kind.
    rows[at + ROW.untilSeq] = rules.hashTag
    lastUser = user
    at += ROW.bytes
  }
  const hash = taggedHash(HASH_DOMAINS.inputs, rows)
  inputsHashes.set(inputs, hash)
  return hash
}

/** Hash of a ledger's groups with their inputs. @throws CodecError */
export function retryHashOf(retry: Retry): Hash {
  const inputsHash = Buffer.from(inputsHashOf(carriedIn(retry)), 'hex')
  return taggedHash(HASH_DOMAINS.retry, inputsHash, pb.Retry.encode(retryToPb(retry)))
}

/** The root that a ledger agrees on. With a record of answers, each answer can be proven apart from all else. @throws CodecError */
export function outputsRootOf(outputs: readonly UserOutput[]): Hash {
  const plain = plainOutputsRootOf(outputs)
  const entry = outputs.find(({ user }) => user === ANSWERS_KEY)
  return (entry && AnswersRecord.open(entry.content)?.rootWith(plain)) ?? plain
}

/** Hash of the outputs in the order of the user keys; users without output do not count. @throws CodecError */
export function plainOutputsRootOf(outputs: readonly UserOutput[]): Hash {
  const sorted = sortOutputs(outputs)
  const rows = Buffer.allocUnsafe(sorted.length * (KEY_BYTES + HASH_BYTES))
  for (const [index, { user, content }] of sorted.entries()) {
    const at = index * (KEY_BYTES + HASH_BYTES)
    writeHash(rows, at, user, 'user key')
    writeHash(rows, at + KEY_BYTES, contentHashOf(content), 'hash')
  }
  return taggedHash(HASH_DOMAINS.outputs, rows)
}

export const EMPTY_USERS_HASH: Hash = taggedHash(HASH_DOMAINS.users)
export const EMPTY_INPUTS_HASH: Hash = taggedHash(HASH_DOMAINS.inputs)
export const EMPTY_OUTPUTS_ROOT: Hash = taggedHash(HASH_DOMAINS.outputs)

/** True if the ledger runs any input, a new one or one that has waited. */
export function hasWork({ inputsHash, retry }: LedgerHeader): boolean {
  return inputsHash !== EMPTY_INPUTS_HASH || retry?.runs === true
}

/** The ledger of seq 0, which every member computes for itself; it has no certificate. @throws CodecError */
export function genesisLedger(genesis: Genesis): Ledger {
  const networkId = networkIdOf(genesis)
  const header: LedgerHeader = {
    networkId,
    seq: 0,
    prevHash: networkId,
    timeMs: 0,
    usersHash: EMPTY_USERS_HASH,
    inputsHash: EMPTY_INPUTS_HASH,
    result: {
      status: 'ok',
      stateRoot: genesis.stateRoot,
      outputsRoot: EMPTY_OUTPUTS_ROOT,
      configHash: configHashOf(genesis.config)
    },
    support: 0,
    proposals: []
  }
  return { header, hash: ledgerHashOf(header), users: [], inputs: [], config: null }
}
