import { expect, it } from 'vitest'
import { judge } from '../../scripts/wallet/check.ts'

function toShare(text: string) {
  const [payment, number, signer] = text.split(' ') as [string, string, string]
  return { transaction: `${payment} ${number}`, payment, numbers: [number], signer, signature: signer }
}

it('the check of a recording counts each signer once, and finds payments and numbers that are signed twice', () => {
  const signed = (tx: string, signers: string) => [...signers].map((signer) => toShare(`${tx} ${signer}`))
  const shares = [signed('a 1', 'ABC'), signed('b 1', 'BCD'), signed('a 2', 'ABD'), signed('b 3', 'AAB')].flat()
  expect(judge(shares, 3)).toMatchObject({ paymentsTwice: ['a'], numbersTwice: ['1'] })
})
