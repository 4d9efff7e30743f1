/**
 * The hello handshake, which is the first exchange on every connection. Each side describes itself and its network, and
 * then sends its decision to accept or refuse the other (the message `Verdict` on the wire). No gossip or request is
 * served before both have accepted.
 *
 * This file has the encoding, the exchange, and the comparison of networks and versions. ../protocols/greeter.ts runs
 * it, and acts on the outcome.
 */

import type { Stream } from '@libp2p/interface'
import { bytesToHex, CodecError, checkInteger } from '../../base/codec/canonical.ts'
import { LIMITS } from '../../base/codec/limits.ts'
import { Hello, Verdict } from '../../base/codec/pb/network.ts'
import type { Hash, PublicKey } from '../../base/model/index.ts'
import { isNodeName } from '../../base/model/node-name.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { decodeNonVotingReasons, encodeNonVotingReasons } from '../non-voting-reasons.ts'
import type { HelloInfo, SelfDescription } from '../types.ts'
import type { Deadline } from '../wire/deadline.ts'
import { decodeLenient, fromHex, wellFormed } from '../wire/decode.ts'
import { FRAME_MESSAGE, FrameReader, writeFrame } from '../wire/frames.ts'
import { checkRelease, checkVersionOverlap, OLD_RELEASE } from './versions.ts'

export const HELLO_PROTOCOL = '/hp/hello/1'
export const GOODBYE_PROTOCOL = '/hp/goodbye/1'

const MAX_HELLO_BYTES = 16 * 1024
const MAX_TEXT = 256
const MAX_TOLD_ADDRESSES = 32
const IN_LIMITS_HASH = 'value of wireversion, strictanswers, unsignedinputs, interface, patch, patchsalt or a limit'

export interface HelloDecision {
  accepted: boolean
  /** One of 'ok', 'other-network', 'version', 'recovery', 'banned', 'full', 'restricted' and 'twin'. */
  code: string
  /** The reason, worded for the operator of the receiving node, such as 'your UNL differs'. */
  reason: string
}

function hash(field: string, value: Uint8Array): Hash {
  return bytesToHex(value, 32, field)
}

function text(field: string, value: string): string {
  if (value.length > MAX_TEXT) throw new CodecError('too-large', `${field} is longer than ${MAX_TEXT} characters`)
  // It goes to logs and terminals.
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these are the ones to drop
  return wellFormed(value).replace(/[\x00-\x1f\x7f-\x9f]/g, '?')
}

function readRecovery(recovery: Hello['recoveries'][number]): { hash: Hash; seq: number } {
  const seq = checkInteger(recovery.seq, 0, Number.MAX_SAFE_INTEGER, 'seq of a recovery')
  return { hash: hash('recovery', recovery.hash), seq }
}

export function encodeHello(info: HelloInfo): Uint8Array {
  return Hello.encode({
    ...info,
    newestVersion: info.newestVersion ?? 0,
    networkId: fromHex(info.networkId),
    unlHash: fromHex(info.unlHash),
    configHash: fromHex(info.configHash),
    genesisStateRoot: fromHex(info.genesisStateRoot),
    limitsHash: fromHex(info.limitsHash),
    role: info.role === 'validator' ? 1 : 0,
    publicKey: fromHex(info.publicKey),
    lcl: fromHex(info.lcl),
    instance: fromHex(info.instance),
    recoveries: (info.recoveries ?? []).map(({ hash, seq }) => ({ hash: fromHex(hash), seq })),
    nonVotingReasons: encodeNonVotingReasons(info.nonVotingReasons),
    name: info.name ?? ''
  })
}

/** @throws CodecError with what is wrong. `from` is the key that the connection was authenticated with. */
export function decodeHello(body: Uint8Array, from: PublicKey): HelloInfo {
  const hello = decodeLenient(Hello, body, 'hello', { recoveries: LIMITS.recoveries, addresses: MAX_TOLD_ADDRESSES })
  const publicKey = hash('publicKey', hello.publicKey)
  if (publicKey !== from) throw new CodecError('out-of-range', 'publicKey is not the key of the connection')
  return {
    protocolVersion: hello.protocolVersion,
    ...(hello.newestVersion > 0 && { newestVersion: hello.newestVersion }),
    agent: text('agent', hello.agent),
    networkId: hash('networkId', hello.networkId),
    contractId: text('contractId', hello.contractId),
    unlHash: hash('unlHash', hello.unlHash),
    configHash: hash('configHash', hello.configHash),
    genesisStateRoot: hash('genesisStateRoot', hello.genesisStateRoot),
    threshold: hello.threshold,
    roundtimeMs: hello.roundtimeMs,
    minRoundtimeMs: hello.minRoundtimeMs,
    limitsHash: hash('limitsHash', hello.limitsHash),
    role: hello.role === 1 ? 'validator' : 'observer',
    publicKey,
    addresses: hello.addresses.map(wellFormed),
    seq: checkInteger(hello.seq, 0, Number.MAX_SAFE_INTEGER, 'seq'),
    lcl: hash('lcl', hello.lcl),
    timeMs: checkInteger(hello.timeMs, 0, Number.MAX_SAFE_INTEGER, 'timeMs'),
    instance: bytesToHex(hello.instance, 16, 'instance'),
    alone: hello.alone,
    relay: hello.relay,
    ...(hello.recoveries.length > 0 && { recoveries: hello.recoveries.map(readRecovery) }),
    observed: text('observed', hello.observed),
    ...decodeNonVotingReasons(hello.nonVotingReasons),
    fullHistory: hello.fullHistory,
    // A later release may allow more names, so one that breaks the rule is only dropped.
    ...(isNodeName(hello.name) && { name: hello.name }),
    ...(hello.historyMs !== undefined && {
      historyMs: checkInteger(hello.historyMs, 0, Number.MAX_SAFE_INTEGER, 'historyMs')
    })
  }
}

interface Genesis extends SelfDescription {
  networkId: Hash
}

/** Names the settings in which two networks differ, for example 'UNL'. The list is empty for the same network. */
export function findDifferences(ours: Genesis, theirs: Genesis): string[] {
  if (ours.networkId === theirs.networkId) return []
  const found: string[] = []
  if (ours.contractId !== theirs.contractId) found.push('contract id')
  if (ours.unlHash !== theirs.unlHash) found.push('UNL')
  if (ours.genesisStateRoot !== theirs.genesisStateRoot) found.push('initial state')
  if (ours.roundtimeMs !== theirs.roundtimeMs) found.push('roundtime')
  if (ours.minRoundtimeMs !== theirs.minRoundtimeMs) found.push('minroundtime')
  if (ours.threshold !== theirs.threshold) found.push('threshold')
  if (ours.limitsHash !== theirs.limitsHash) found.push(IN_LIMITS_HASH)
  if (found.length === 0 && ours.configHash !== theirs.configHash) found.push('consensus configuration')
  return found.length === 0 ? ['network id'] : found
}

function sayDiffering(things: string[]): string {
  const list = things.length === 1 ? things[0] : `${things.slice(0, -1).join(', ')} and ${things.at(-1)}`
  return `your ${list} ${things.length === 1 ? 'differs' : 'differ'}`
}

/** Returns the refusal for a peer with an incompatible version or of another network, or null. */
export function judgeHello(ours: HelloInfo, theirs: HelloInfo): HelloDecision | null {
  const tooOld = checkRelease(theirs)
  if (tooOld !== null) return { accepted: false, code: OLD_RELEASE, reason: tooOld }
  const gap = checkVersionOverlap(ours, theirs)
  if (gap !== null) return { accepted: false, code: 'version', reason: gap }
  const differences = findDifferences(ours, theirs)
  if (differences.length === 0) return null
  return { accepted: false, code: 'other-network', reason: sayDiffering(differences) }
}

/** Why hello failed, in words for the operator of this node. */
export function describeHelloFailure(error: unknown): string {
  // libp2p throws this when the other side does not know the stream's protocol.
  if (error instanceof Error && error.name === 'UnsupportedProtocolError') {
    return `it does not speak ${HELLO_PROTOCOL}: it runs a version of hp-p2p that cannot talk with this one, or is not a node`
  }
  return messageOf(error)
}

/**
 * Runs either side of the exchange on one stream. The dialler sends its hello, the listener answers with its own, and
 * then each sends its decision. `decide` is called once with the peer's hello. Throws for anything malformed, late or
 * missing.
 */
export async function exchangeHello(
  stream: Stream,
  dialled: boolean,
  own: (theirs: HelloInfo | null) => HelloInfo,
  from: PublicKey,
  decide: (ours: HelloInfo, theirs: HelloInfo) => HelloDecision,
  deadline: Deadline
): Promise<{ ours: HelloInfo; theirs: HelloInfo; given: HelloDecision; received: HelloDecision }> {
  const reader = new FrameReader(stream)
  const read = async (): Promise<Uint8Array> => {
    const frame = await reader.read(MAX_HELLO_BYTES, deadline)
    if (frame === null || frame.kind !== FRAME_MESSAGE) throw new Error('the peer did not complete hello')
    return frame.body
  }
  const write = (body: Uint8Array): Promise<void> => writeFrame(stream, FRAME_MESSAGE, body, deadline)
  let ours: HelloInfo | null = null
  if (dialled) {
    ours = own(null)
    await write(encodeHello(ours))
  }
  const theirs = decodeHello(await read(), from)
  if (ours === null) {
    ours = own(theirs)
    await write(encodeHello(ours))
  }
  const given = decide(ours, theirs)
  await write(Verdict.encode(given))
  return { ours, theirs, given, received: decodeHelloDecision(await read()) }
}

/** @throws CodecError */
export function decodeHelloDecision(body: Uint8Array): HelloDecision {
  const { accepted, code, reason } = decodeLenient(Verdict, body, 'verdict')
  return { accepted, code: text('code', code), reason: text('reason', reason) }
}
