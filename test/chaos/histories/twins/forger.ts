/** Signs false answers to verified reads and event ranges with the one validator's key that the mock gateway holds. */
import { type Signer, taggedHash, verifySignature } from '../../../../src/base/crypto/index.ts'
import {
  ANSWER_DOMAIN,
  type ConfirmationHead,
  QUESTION_AT,
  QUESTION_DOMAIN,
  type Statement,
  statementBytes
} from '../../../../src/base/model/confirmation.ts'
import type { Random } from '../../../sim/random.ts'
import { alterText } from './lies.ts'

export class Forger {
  private readonly signer: Signer
  private readonly network: string
  private readonly config: Statement['config']
  /** How often honest signatures have fitted this class's idea of what is signed. Otherwise its forgeries test nothing. */
  understood = 0
  forged = 0

  constructor(signer: Signer, network: string, config: Statement['config']) {
    this.signer = signer
    this.network = network
    this.config = config
  }

  /** @param call the body of a call `confirm` @param reply the body of its true answer */
  forge(call: Buffer, reply: Buffer, random: Random): { name: string; reply: Buffer } {
    const { signer, network, config } = this
    const end = reply.indexOf('\n')
    const head = JSON.parse(reply.toString('utf8', 0, end)) as ConfirmationHead
    let answer = reply.subarray(end + 1)
    const question = taggedHash(QUESTION_DOMAIN, call.subarray(QUESTION_AT))
    const statement = (staleMs = 0) =>
      statementBytes({
        network,
        config,
        question,
        cursor: head.cursor,
        answer: taggedHash(ANSWER_DOMAIN, answer),
        staleMs
      })
    const honest = head.proof.signatures
    const fits = (key: string, at: number): boolean =>
      verifySignature(key, statement(head.staleMs[at]), Buffer.from(honest[at] ?? '', 'base64'))
    if (config.unl.some(fits)) this.understood++
    this.forged++

    if (random.chance(0.2)) head.cursor = head.cursor.replace(/^\d+/, random.pick(['1', '1000000']))
    else answer = Buffer.from(alterText(answer.toString(), random))
    const own = Buffer.from(signer.sign(statement())).toString('base64')
    const beside = (others: string[]) =>
      config.unl.map((key, at) => (key === signer.publicKey ? own : (others[at] ?? '')))
    const [name, signatures] = random.pick(
      Object.entries({
        'with the true signatures': honest,
        'beside the true signatures': beside(honest),
        'with one signature': beside([]),
        'with one signature in every place': config.unl.map(() => own),
        'with a longer list': [...beside([]), ...beside([])]
      })
    )
    const forged = { ...head, staleMs: signatures.map(() => 0), proof: { ...head.proof, signatures } }
    return { name, reply: Buffer.concat([Buffer.from(`${JSON.stringify(forged)}\n`), answer]) }
  }
}
