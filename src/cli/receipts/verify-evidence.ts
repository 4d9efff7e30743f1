/** The part of `hp-p2p verify` that checks a node's evidence of equivocation. */
import { EVIDENCE_FORMAT, verifyEvidence } from '../../base/codec/equivocation.ts'
import { CodecError } from '../../base/codec/index.ts'
import { bareIdOf } from '../../base/model/network-id.ts'
import { CliError } from '../errors.ts'
import { readNamedText } from '../named-file.ts'
import { formatFields, printLine, printValue } from '../terminal/output.ts'
import { FILE_BYTES_MAX, findReceipts } from './saved-receipts.ts'

const CAVEAT =
  'This proves neither intent, nor that the key is a validator. An honest node can sign twice after a restore, a recovery or the loss of its journal.'

export const isEvidence = (saved: unknown): boolean => (saved as { format?: unknown }).format === EVIDENCE_FORMAT

export async function reportEvidence(file: string, network: string, isJson = false): Promise<void> {
  const found = findReceipts(await readNamedText(file, FILE_BYTES_MAX))
  const saved = typeof found !== 'string' && found.length === 1 ? found[0] : null
  try {
    const equivocation = verifyEvidence(saved, bareIdOf(network))
    const { validator: key, kind, seq, step } = equivocation
    const fields = formatFields(Object.entries({ network, key, ledger: String(seq), step }), null)
    if (isJson) printValue({ proven: true, equivocation })
    else printLine(`Proven: one key signed two conflicting ${kind}s.\n${fields}\n${CAVEAT}`)
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    if (isJson) printValue({ proven: false, reason: error.message })
    throw new CliError(`the evidence proves nothing: ${error.message}`)
  }
}
