import { isDeepStrictEqual } from 'node:util'
import { RequestFrames } from '../../../src/base/codec/request-frames.ts'
import { decodeSavedText } from '../../../src/base/util/saved-text.ts'
import { findReceipts } from '../../../src/cli/receipts/saved-receipts.ts'
import { checkReceipt, ReceiptError } from '../../../src/client/receipts/verify.ts'
import { SIGNERS } from '../../unit/storage/ledger/chain.ts'
import { configOf, PaperNetwork } from '../../unit/users/requests/rig.ts'
import { claim, target } from '../engine/target.ts'
import { hashHex, textOf, USERS, utf8 } from './shared.ts'

async function makeReceipts() {
  const network = new PaperNetwork(configOf(SIGNERS.slice(0, 1)))
  const ran = network.run([
    network.batch(USERS[0]!, ['pay 5', 'no', 'hush']),
    network.batch(USERS[1]!, [Uint8Array.of(0xff)], true)
  ])
  network.close({ config: configOf(SIGNERS.slice(1, 2)) })
  const receipts = [...(await network.receipts(ran)), await network.receiptOf(USERS[0]!, 'after a change')]
  const { hash, header } = network.recover(SIGNERS.slice(2, 3))
  network.close({ config: { ...network.config, program: hash } })
  receipts.push(await network.receiptOf(USERS[0]!, 'after a recovery'))
  return { receipts, options: { network: network.id, recoveries: [`${header.seq}:${hash}`] } }
}

export const receiptTargets = [
  target(
    'receipt',
    'a receipt is refused, or is one that the network gave',
    async () => {
      const { receipts, options } = await makeReceipts()
      const honest = receipts.map((receipt) => checkReceipt(receipt, options))
      const run = (input: Uint8Array): void => {
        const proven = checkReceipt(textOf(input), options)
        claim(
          honest.some((one) => isDeepStrictEqual(one, proven)),
          'it proves what never happened'
        )
      }
      return {
        shape: 'json',
        seeds: receipts.map((receipt) => utf8(JSON.stringify(receipt))),
        run,
        errors: [ReceiptError]
      }
    },
    0.5
  ),

  target('receipt-file', 'a saved file gives values to verify, or a cause that does not quote it', async () => {
    const json = '{"format":"hp-p2p/receipt/1"}'
    const texts = [json, `[${json}]`, `${json}\n${json}`, `{"receipts":[${json}]}`]
    const run = (input: Uint8Array): void => {
      const found = findReceipts(decodeSavedText(input) ?? '')
      claim(
        typeof found === 'string' ? /^[ -~]{1,200}$/.test(found) : found.length > 0,
        'no receipt and no plain cause'
      )
    }
    return { shape: 'text', seeds: [...texts.map(utf8), Buffer.from(`\ufeff${json}`)], run, errors: [] }
  }),

  target('answer-frames', "the answers in a contract's output are whole frames that do not overlap", async () => {
    const hash = hashHex('a ledger')
    const frames = new RequestFrames(hash)
    const frame = (number: number, rest: string) => `\x1e${hash.slice(0, 20)}0000${number} ${rest}\n`
    const run = (input: Uint8Array): void => {
      let last = 0
      for (const { start, end, payload } of frames.findAnswers(input).values()) {
        const isFrame = input.lastIndexOf(0x1e, end - 1) === start && input.indexOf(0x0a, start) === end - 1
        claim(isFrame && start >= last && payload.length < end - start, 'an answer is not one frame')
        last = end
      }
    }
    const seeds = [
      frame(0, 'text a\\nb\\s\\\\') + frame(1, 'json {}'),
      `a line\n${frame(2, 'error no')}\x1e- bytes x\n`
    ]
    return { shape: 'bytes', seeds: seeds.map(utf8), run, errors: [] }
  })
]
