/**
 * Translates between the agreed consensus config and patch.cfg, the JSON file in which a `hotpocket` contract reads and
 * changes that config. Some of its fields map to fields of the config, such as the validators and the round time. The
 * others (`PatchSettings`) are stored as JSON text in `ConsensusConfig.patch`.
 *
 * Every node must translate in the same way, so nothing here depends on the machine.
 */

import { isDeepStrictEqual } from 'node:util'
import { CONFIG_RANGES, LIMITS } from '../../base/codec/limits.ts'
import type { ConsensusConfig } from '../../base/model/index.ts'
import { WIRE, wireOf } from '../../base/model/wire.ts'
import { type JsonBounds, parseJson } from '../../base/util/json.ts'
import { orElse } from '../../base/util/thrown.ts'
import { type ContractLimits, LIMIT_RANGES } from '../limits.ts'
import { type Mode, PatchError, PatchFields } from './patch-fields.ts'
import { SMALL_FILE_BYTES } from './small-files.ts'

export { PatchError }

/** The fields of patch.cfg that `ConsensusConfig.patch` holds. A limit of 0 stands for none. */
export const DEFAULT_SETTINGS = {
  version: '1.0',
  bin_path: 'contract',
  bin_args: '',
  environment: {} as Record<string, string>,
  max_input_ledger_offset: 10,
  consensus: { mode: 'private' as Mode, stage_slice: 25 },
  npl: { mode: 'private' as Mode },
  round_limits: { user_input_bytes: 0, proc_cpu_seconds: 0, proc_mem_bytes: 0, proc_ofd_count: 0 }
}

export type PatchSettings = typeof DEFAULT_SETTINGS

/** The content of patch.cfg. */
export type Patch = PatchSettings & {
  unl: string[]
  consensus: { roundtime: number; threshold: number }
  round_limits: { user_output_bytes: number; npl_output_bytes: number; exec_timeout: number }
}

export interface AppliedPatch {
  /** This is the given config itself if nothing changes. */
  config: ConsensusConfig
  /** A sentence for each value that was replaced by the nearest safe one. */
  notes: string[]
}

const VERSION_BYTES_MAX = 256
const STAGE_SLICE = { min: 1, max: 33 }

const patches = new WeakMap<ConsensusConfig, Patch>()

/** The content of patch.cfg under a config. The result is shared, and must not be changed. */
export function patchOf(agreed: ConsensusConfig): Patch {
  const known = patches.get(agreed)
  if (known !== undefined) return known
  const { version, ...settings } = settingsOf(agreed)
  const patch = {
    version,
    unl: agreed.unl.map((key) => `ed${key}`),
    ...settings,
    consensus: { ...settings.consensus, roundtime: agreed.roundtimeMs, threshold: agreed.threshold },
    round_limits: {
      ...settings.round_limits,
      user_output_bytes: agreed.userOutputBytes,
      npl_output_bytes: agreed.nplBytes,
      exec_timeout: agreed.execTimeoutMs
    }
  }
  patches.set(agreed, patch)
  return patch
}

/** Only the file's size bounds a patch. Stricter bounds would refuse changes that other releases accept. */
export const PATCH_BOUNDS: JsonBounds = { structure: SMALL_FILE_BYTES, depth: SMALL_FILE_BYTES }

/** Consensus does not check `patch`, so a foreign genesis may hold anything there. The defaults then apply. */
export function settingsOf({ patch = '{}' }: ConsensusConfig): PatchSettings {
  return orElse(() => readSettings(new PatchFields(parseJson(patch, PATCH_BOUNDS)), DEFAULT_SETTINGS), DEFAULT_SETTINGS)
}

/**
 * Returns the config that the content of a patch.cfg asks for. Missing fields keep their values, and unknown fields are
 * ignored.
 *
 * @throws PatchError if a field has no usable meaning
 */
export function applyPatch(agreed: ConsensusConfig, content: unknown): AppliedPatch {
  const fields = new PatchFields(content)
  const consensus = fields.section('consensus')
  const limits = fields.section('round_limits')
  const { roundtimeMs, threshold, nplBytes, execTimeoutMs } = CONFIG_RANGES
  // If the minimum round time equals the round time, as in HotPocket, the two change together. An input that expires
  // after ten ledgers then lasts ten of the new round times.
  const isSteady = agreed.minRoundtimeMs === agreed.roundtimeMs && wireOf(agreed) >= WIRE.steadyPace
  const roundtime = isSteady ? roundtimeMs : { ...roundtimeMs, min: Math.max(roundtimeMs.min, agreed.minRoundtimeMs) }
  const config: ConsensusConfig = {
    ...agreed,
    unl: fields.validators('unl', agreed.unl),
    threshold: consensus.number('threshold', agreed.threshold, threshold),
    roundtimeMs: consensus.number('roundtime', agreed.roundtimeMs, roundtime),
    userOutputBytes: limits.limit('user_output_bytes', agreed.userOutputBytes, agreed.ledgerOutputBytes),
    nplBytes: limits.limit('npl_output_bytes', agreed.nplBytes, nplBytes.max),
    execTimeoutMs: limits.limit('exec_timeout', agreed.execTimeoutMs, execTimeoutMs.max)
  }
  if (isSteady) config.minRoundtimeMs = config.roundtimeMs
  const before = settingsOf(agreed)
  const settings = readSettings(fields, before)
  if (!isDeepStrictEqual(settings, before)) config.patch = encodeSettings(settings)
  return { config: isDeepStrictEqual(config, { ...agreed }) ? agreed : config, notes: fields.notes }
}

/** The limits of a node, lowered to those of patch.cfg. A contract cannot raise what the operator has set. */
export function lowerLimits(limits: ContractLimits, agreed: ConsensusConfig): ContractLimits {
  if (agreed.patch === undefined) return limits
  const { proc_cpu_seconds, proc_mem_bytes, proc_ofd_count } = patchOf(agreed).round_limits
  const lower = (own: number, asked: number) => (asked === 0 ? own : Math.min(own, asked))
  return {
    ...limits,
    cpuSeconds: lower(limits.cpuSeconds, proc_cpu_seconds),
    memoryBytes: lower(limits.memoryBytes, proc_mem_bytes),
    ...(limits.dataBytes !== undefined && { dataBytes: lower(limits.dataBytes, proc_mem_bytes) }),
    openFiles: lower(limits.openFiles, proc_ofd_count)
  }
}

export const argumentsOf = ({ bin_args }: PatchSettings): string[] => bin_args.split(' ').filter(Boolean)

/** The order of the fields is part of the config's hash. */
function readSettings(fields: PatchFields, before: PatchSettings): PatchSettings {
  const consensus = fields.section('consensus')
  const limits = fields.section('round_limits')
  const optionalLimit = (name: keyof PatchSettings['round_limits'], [min, max]: [number, number]) =>
    limits.number(name, before.round_limits[name], { min, max, zero: 0 })
  const offset = before.max_input_ledger_offset
  return {
    version: fields.text('version', before.version, VERSION_BYTES_MAX),
    bin_path: fields.program('bin_path', before.bin_path),
    bin_args: fields.words('bin_args', before.bin_args),
    environment: fields.variables('environment', before.environment),
    max_input_ledger_offset: fields.limit('max_input_ledger_offset', offset, LIMITS.forwardLedgers),
    consensus: {
      mode: consensus.mode(before.consensus.mode),
      stage_slice: consensus.number('stage_slice', before.consensus.stage_slice, STAGE_SLICE)
    },
    npl: { mode: fields.section('npl').mode(before.npl.mode) },
    round_limits: {
      user_input_bytes: optionalLimit('user_input_bytes', [1, LIMITS.inputBytesPerLedger]),
      proc_cpu_seconds: optionalLimit('proc_cpu_seconds', LIMIT_RANGES.cpuSeconds),
      proc_mem_bytes: optionalLimit('proc_mem_bytes', LIMIT_RANGES.memoryBytes),
      proc_ofd_count: optionalLimit('proc_ofd_count', LIMIT_RANGES.openFiles)
    }
  }
}

function encodeSettings(settings: PatchSettings): string {
  const text = JSON.stringify(settings)
  if (Buffer.byteLength(text) <= LIMITS.patchBytes) return text
  throw new PatchError(`the settings exceed ${LIMITS.patchBytes} bytes: shorten environment or bin_args`)
}
