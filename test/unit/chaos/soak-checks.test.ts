import { expect, it } from 'vitest'
import { trendOf } from '../../chaos/memory.ts'
import { Books, type Teller } from '../../helpers/bank.ts'

const series = (mibAt: (minute: number) => number): number[] => Array.from({ length: 60 }, (_, minute) => mibAt(minute))

it('memory is flat after a warm-up and with spikes, but not with a leak or without samples', () => {
  expect(trendOf(series((minute) => Math.min(300, 50 + 20 * minute))).isFlat).toBe(true)
  expect(trendOf(series((minute) => (minute > 55 ? 900 : 200))).isFlat).toBe(true)
  expect(trendOf(series((minute) => 200 + 5 * minute))).toEqual({ thirds: [250, 350, 450], isFlat: false })
  expect(trendOf([]).isFlat).toBe(false)
})

/** A bank in memory, which executes each transfer `times` times. */
function bankOf(balances: number[], times: number): Teller {
  const request = async (message: string): Promise<unknown> => {
    const [command, ...words] = message.split(' ')
    const [a = 0, b = 0, amount = 0] = words.map(Number)
    if (command === 'open') return balances.push(...Array<number>(b - a).fill(amount))
    if (command === 'sum') return [balances.slice(a, b).length, balances.slice(a, b).reduce((sum, one) => sum + one)]
    balances[a] = (balances[a] as number) - times * amount
    balances[b] = (balances[b] as number) + times * amount
    return balances[a]
  }
  return { request, read: request }
}

it.each([0, 1, 2])('the books pass a bank only if it executes each transfer once: %i times', async (times) => {
  const books = new Books(200_000)
  const bank = bankOf([], times)
  await books.open(bank)
  for (let count = 0; count < 100; count++) await books.pay(bank)
  if (times === 1) await expect(books.audit(bank)).resolves.toBeUndefined()
  else await expect(books.audit(bank)).rejects.toThrow('have count and sum')
})
