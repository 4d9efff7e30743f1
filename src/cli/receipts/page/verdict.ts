/** Says in words what a receipt proves, for an auditor who knows nothing of ledgers. */

import { NETWORK_ID_RULE } from '../../../base/model/network-id.ts'
import { formatCount } from '../../../base/util/format.ts'
import { type Proven, ReceiptError, verifyReceipt } from '../../../client/receipts/verify.ts'
import { readPastedId } from '../../terminal/pasted.ts'
import { findReceipts } from '../saved-receipts.ts'

export interface ReceiptVerdict {
  kind: 'proven' | 'refused' | 'unproven'
  headline: string
  sentences: string[]
  facts: [name: string, value: string][]
}

/** A browser would hide these, or show the text around them in another order. */
const UNSEEN = /(?![\n\t])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}]/gu

export const notProven = (reason: string): ReceiptVerdict => ({
  kind: 'unproven',
  headline: 'Not proven',
  sentences: [reason],
  facts: []
})

function formatContent(content: string | Uint8Array): string {
  if (typeof content === 'string')
    return content.replace(UNSEEN, (hidden) => `\\u{${hidden.codePointAt(0)?.toString(16)}}`)
  const digits = Array.from(content, (byte) => byte.toString(16).padStart(2, '0'))
  return `${formatCount(content.length, 'byte')} in hex: ${digits.join('')}`
}

function describeTrust({ signers, validators, restsOn, recovery }: Proven): (string | false)[] {
  return [
    signers.length > 0 &&
      `Of the network’s ${formatCount(validators.length, 'validator')} at that time, ${signers.length} signed this.`,
    restsOn.length === 1 && 'The holder of ONE key alone could have forged it.',
    restsOn.length > 1 && `The holders of ${restsOn.length} keys could have forged it together.`,
    recovery !== null &&
      `It also rests on the recovery at ledger ${recovery.seq}, which you have accepted, and which no quorum has signed.`
  ]
}

function describe(proven: Proven): ReceiptVerdict {
  const { answer } = proven
  const isRefusal = answer?.kind === 'error'
  const outcome = answer === null ? 'gave no answer' : isRefusal ? 'REFUSED it' : 'gave this answer'
  const time = new Date(proven.timeMs).toISOString().replace(/T(.*)\.\d+Z/, ' at $1 UTC')
  const sentences = [
    `The holder of the key below signed this request, and the network ran it on ${time}.`,
    ...describeTrust(proven),
    proven.isRaw &&
      'The answer is all that the application wrote to this user at that time, perhaps also for other requests.',
    'A receipt does not say who holds the key, or what happened later. If you have seen this request’s id before, it is the same request again.'
  ]
  return {
    kind: answer === null || isRefusal ? 'refused' : 'proven',
    headline: `Proven: the network ran this request, and ${outcome}`,
    sentences: sentences.filter((sentence) => sentence !== false),
    facts: [
      ['Request', formatContent(proven.request)],
      ...(answer === null
        ? []
        : [[isRefusal ? 'Refusal' : 'Answer', formatContent(answer.payload)] as [string, string]]),
      ['The user’s key', proven.user],
      ['The request’s id', proven.id],
      ['Application', formatContent(proven.contractId)],
      ['Program', proven.program ?? 'the one that the network began with'],
      ['Ledger', String(proven.seq)]
    ]
  }
}

/** Returns one verdict for each receipt in the text. If any is not proven, that alone is returned, so that nobody overlooks it. */
export function judge(saved: string, pastedId: string, pastedRecoveries: string): ReceiptVerdict[] {
  const network = readPastedId(pastedId)
  if (network === null) return [notProven(`That is not a network id: ${NETWORK_ID_RULE}.`)]
  const recoveries = pastedRecoveries.toLowerCase().match(/[^\s,;]+/g) ?? []
  if (!recoveries.every((each) => /^(\d{1,15}:)?[0-9a-f]{64}$/.test(each)))
    return [notProven('A recovery is named by 64 hex digits, perhaps after its ledger’s number and a colon.')]
  const receipts = findReceipts(saved)
  if (typeof receipts === 'string') return [notProven(`The file ${receipts}.`)]
  const verdicts: ReceiptVerdict[] = []
  try {
    for (const receipt of receipts) verdicts.push(describe(verifyReceipt(receipt, { network, recoveries })))
  } catch (error) {
    if (!(error instanceof ReceiptError)) throw error
    const which = receipts.length === 1 ? 'The receipt' : `Receipt ${verdicts.length + 1} of ${receipts.length}`
    return [notProven(`${which} proves nothing: ${error.message}.`)]
  }
  return verdicts
}
