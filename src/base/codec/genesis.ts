/**
 * Encodes and validates the agreed config and the genesis. The genesis defines a network by its first config and its
 * initial state, and its hash is the network id. Optional fields are left out while unused, so that old configs keep
 * their hashes.
 *
 * Receipts show users the bytes that are hashed. Those are the public form, which may hide the config's `patch`.
 */

import { checkKey, taggedHash } from '../crypto/index.ts'
import { numberOf } from '../model/config-numbers.ts'
import type { ConfigNumber, ConsensusConfig, Genesis, PublicKey } from '../model/index.ts'
import { WIRE, wireOf } from '../model/wire.ts'
import {
  bytesToHex,
  CodecError,
  checkAscending,
  checkCount,
  checkInteger,
  decodeCanonical,
  HASH_BYTES,
  hexToBytes,
  KEY_BYTES,
  UINT32_MAX
} from './canonical.ts'
import { CONFIG_RANGES, LIMITS } from './limits.ts'
import * as pb from './pb/ledger.ts'

/** Version of the genesis, and with it of every rule that members of a network must share. */
const GENESIS_VERSION = 3

/**
 * Checks a config as every node does before it uses one: UNL sorted, distinct, 1..128 keys, numbers in their ranges.
 *
 * @throws CodecError with the name of the field
 */
export function checkConsensusConfig(config: ConsensusConfig): void {
  if (config.unl.length === 0) throw new CodecError('out-of-range', 'config: unl is empty, it needs a validator')
  checkCount(config.unl.length, LIMITS.validators, 'config: validators in unl')
  checkAscending(config.unl, 'config: unl')
  for (const key of Object.keys(CONFIG_RANGES) as ConfigNumber[]) {
    const { min, max } = CONFIG_RANGES[key]
    checkInteger(numberOf(config, key), min, max, `config: ${key}`)
  }
  checkText(config.patch ?? '', LIMITS.patchBytes, 'config', 'patch')
  checkText(config.patchSalt ?? '', LIMITS.patchSaltBytes, 'config', 'patchSalt')
  if (config.patchSalt !== undefined && wireOf(config) < WIRE.hiddenPatch) {
    throw new CodecError('out-of-range', `config: patchSalt needs wire version ${WIRE.hiddenPatch}`)
  }
  checkInteger(config.wireVersion ?? 0, 0, UINT32_MAX, 'config: wireVersion')
  checkInteger(config.recoveredAt ?? 0, 0, Number.MAX_SAFE_INTEGER, 'config: recoveredAt')
  if (config.strictAnswers !== undefined && wireOf(config) < WIRE.strictAnswers) {
    throw new CodecError('out-of-range', `config: strictAnswers needs wire version ${WIRE.strictAnswers}`)
  }
  if (config.minRoundtimeMs > config.roundtimeMs) {
    throw new CodecError('out-of-range', 'config: minRoundtimeMs is larger than roundtimeMs')
  }
}

/**
 * Returns a weak key in the UNL with its fault, or null. An old network's config may have a weak key and is still
 * valid, because that key's signatures never count.
 */
export function findWeakValidator({ unl }: ConsensusConfig): { key: PublicKey; fault: string } | null {
  for (const key of unl) {
    const fault = checkKey(key)
    if (fault !== null) return { key, fault }
  }
  return null
}

function configToPb(config: ConsensusConfig): pb.ConsensusConfig {
  checkConsensusConfig(config)
  return {
    ...config,
    unl: config.unl.map((key) => hexToBytes(key, KEY_BYTES, 'config: key in unl')),
    contractInterface: config.interface === 'hotpocket' ? 1 : 0,
    signedOnly: config.signedOnly ?? false,
    patch: config.patch ?? '',
    patchSalt: config.patchSalt ?? '',
    program:
      config.program === undefined ? new Uint8Array(0) : hexToBytes(config.program, HASH_BYTES, 'config: program'),
    fallback:
      config.fallback === undefined ? new Uint8Array(0) : hexToBytes(config.fallback, HASH_BYTES, 'config: fallback'),
    wireVersion: config.wireVersion ?? 0,
    recoveredAt: config.recoveredAt ?? 0,
    strictAnswers: config.strictAnswers ?? 0
  }
}

function configFromPb(message: pb.ConsensusConfig): ConsensusConfig {
  const { unl, contractInterface, signedOnly, patch, program, fallback, wireVersion, recoveredAt, ...rest } = message
  const { strictAnswers, patchSalt, ...numbers } = rest
  const config: ConsensusConfig = {
    unl: unl.map((key) => bytesToHex(key, KEY_BYTES, 'config: key in unl')),
    ...numbers
  }
  if (checkInteger(contractInterface, 0, 1, 'config: interface') === 1) config.interface = 'hotpocket'
  if (signedOnly) config.signedOnly = true
  if (patch !== '') config.patch = patch
  if (patchSalt !== '') config.patchSalt = patchSalt
  if (program.length > 0) config.program = bytesToHex(program, HASH_BYTES, 'config: program')
  if (fallback.length > 0) config.fallback = bytesToHex(fallback, HASH_BYTES, 'config: fallback')
  if (wireVersion > 0) config.wireVersion = wireVersion
  if (recoveredAt > 0) config.recoveredAt = recoveredAt
  if (strictAnswers > 0) config.strictAnswers = strictAnswers
  checkConsensusConfig(config)
  return config
}

/** @throws CodecError */
export function encodeConsensusConfig(config: ConsensusConfig): Uint8Array {
  return pb.ConsensusConfig.encode(configToPb(config))
}

/** The result cannot pass for the config itself: it has a `patchSalt`, so its own public form differs again. */
function hidePatch(config: ConsensusConfig): ConsensusConfig {
  if (config.patchSalt === undefined) return config
  checkConsensusConfig(config)
  const { patch = '', patchSalt, ...shown } = config
  const salt = Buffer.from(patchSalt)
  return { ...shown, patchSalt: taggedHash('hp-p2p/patch/1', Uint8Array.of(salt.length), salt, Buffer.from(patch)) }
}

/** @throws CodecError */
export const encodePublicConfig = (config: ConsensusConfig): Uint8Array => encodeConsensusConfig(hidePatch(config))

/** @throws CodecError */
export const encodePublicGenesis = (genesis: Genesis): Uint8Array =>
  encodeGenesis({ ...genesis, config: hidePatch(genesis.config) })

/** @throws CodecError */
export function decodeConsensusConfig(bytes: Uint8Array): ConsensusConfig {
  const limits = { unl: LIMITS.validators }
  return configFromPb(
    decodeCanonical(pb.ConsensusConfig, bytes, { maxBytes: LIMITS.configBytes, name: 'config', limits })
  )
}

function checkContractId(contractId: string): void {
  checkText(contractId, LIMITS.contractIdBytes, 'genesis', 'contractId')
}

function checkText(text: string, maxBytes: number, name: string, field: string): void {
  if (Buffer.from(text).toString() !== text) throw new CodecError('malformed', `${name}: ${field} is not valid Unicode`)
  checkCount(Buffer.byteLength(text), maxBytes, `${name}: bytes of ${field}`)
}

/** @throws CodecError */
export function encodeGenesis(genesis: Genesis): Uint8Array {
  checkContractId(genesis.contractId)
  return pb.Genesis.encode({
    version: GENESIS_VERSION,
    contractId: genesis.contractId,
    config: configToPb(genesis.config),
    stateRoot: hexToBytes(genesis.stateRoot, HASH_BYTES, 'genesis: stateRoot')
  })
}

/** @throws CodecError */
export function decodeGenesis(bytes: Uint8Array): Genesis {
  const message = decodeCanonical(pb.Genesis, bytes, {
    maxBytes: LIMITS.genesisBytes,
    name: 'genesis',
    limits: { config: { unl: LIMITS.validators } }
  })
  checkVersion(message.version, GENESIS_VERSION, 'genesis')
  if (message.config === undefined) throw new CodecError('malformed', 'genesis: it has no config')
  if (message.config.recoveredAt > 0) throw new CodecError('out-of-range', 'genesis: its config names a recovery')
  if (message.config.fallback.length > 0) throw new CodecError('out-of-range', 'genesis: its program is on trial')
  checkContractId(message.contractId)
  return {
    contractId: message.contractId,
    config: configFromPb(message.config),
    stateRoot: bytesToHex(message.stateRoot, HASH_BYTES, 'genesis: stateRoot')
  }
}

/** @throws CodecError 'out-of-range' when a message was made by another version of the format. */
export function checkVersion(version: number, known: number, name: string): void {
  if (version !== known) {
    throw new CodecError('out-of-range', `${name}: version ${version} is not known here, this node reads ${known}`)
  }
}
