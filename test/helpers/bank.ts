/**
 * The bank of the benchmark and the soak. Its contracts are in test/fixtures/bank, and take these commands:
 *
 * - `open FIRST END AMOUNT` opens the accounts from FIRST to before END.
 * - `pay FROM TO AMOUNT` moves money, and `get ACCOUNT` tells a balance.
 * - `sum FIRST END` counts those accounts and adds up their balances.
 * - `edition` tells which program runs.
 * - `differ` makes up another sum of money on each node, so that its ledger is void.
 */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { Random } from '../sim/random.ts'
import { FIRST_SEED } from './long.ts'

const PROGRAM = fileURLToPath(new URL('../../dist/cli/bin.cjs', import.meta.url))

const BANKS = {
  node: { template: 'node', source: 'state.mjs', target: 'bin/contract.mjs' },
  go: { template: 'go', source: 'state.go', target: 'contract.go' },
  python: { template: 'python', source: 'state.py', target: 'bin/contract.py' },
  sqlite: { template: 'python', source: 'db.py', target: 'bin/contract.py' },
  'node-sqlite': { template: 'node', source: 'db.mjs', target: 'bin/contract.mjs' }
}
export type BankName = keyof typeof BANKS
export const BANK_NAMES = Object.keys(BANKS) as BankName[]

/** No account runs out of money in any run. */
export const FIRST_BALANCE = 1_000_000
/** One request opens or adds up so many accounts. */
const PAGE = 10_000

/** Makes the project with `init` of `program` unless it is there, and puts an edition of the bank into it. */
export async function writeBank(project: string, name: BankName, edition = 0, program = PROGRAM): Promise<void> {
  const { template, source, target } = BANKS[name]
  if (!existsSync(project))
    await promisify(execFile)(process.execPath, [program, 'init', project, '--template', template])
  const text = await readFile(new URL(`../fixtures/bank/${source}`, import.meta.url), 'utf8')
  await writeFile(join(project, target), text.replace('EDITION = 0', `EDITION = ${edition}`))
}

/** What the books need of the client library. */
export interface Teller {
  request(message: string): Promise<unknown>
  read(message: string): Promise<unknown>
}

interface Page {
  first: number
  end: number
  sum: number
}

/** Uses a bank, and keeps the sum that each page of its accounts must have. A lost or repeated transfer changes two of them. */
export class Books {
  readonly accounts: number
  transfers = 0
  readonly #pages: Page[] = []
  readonly #random = new Random(FIRST_SEED)

  constructor(accounts: number) {
    this.accounts = accounts
    for (let first = 0; first < accounts; first += PAGE) {
      const end = Math.min(accounts, first + PAGE)
      this.#pages.push({ first, end, sum: (end - first) * FIRST_BALANCE })
    }
  }

  async open(teller: Pick<Teller, 'request'>, pagesAtOnce = 1): Promise<void> {
    await this.#forPages(pagesAtOnce, ({ first, end }) => teller.request(`open ${first} ${end} ${FIRST_BALANCE}`))
  }

  /** Makes up a transfer between two random accounts. The caller books it once it has run. */
  drawTransfer(): { command: string; book(): void } {
    const [from, to] = [this.#anyAccount(), this.#anyAccount()]
    const book = (): void => {
      this.#book(from, -1)
      this.#book(to, 1)
      this.transfers++
    }
    return { command: `pay ${from} ${to} 1`, book }
  }

  async pay(teller: Pick<Teller, 'request'>): Promise<void> {
    const { command, book } = this.drawTransfer()
    checkBalance(await teller.request(command))
    book()
  }

  async read(teller: Teller): Promise<void> {
    checkBalance(await teller.read(`get ${this.#anyAccount()}`))
  }

  /** No transfer may be under way. @throws Error if an account is missing, or a sum is not the booked one */
  async audit(teller: Pick<Teller, 'request'>, pagesAtOnce = 1): Promise<void> {
    await this.#forPages(pagesAtOnce, async ({ first, end, sum }) => {
      const found = JSON.stringify(await teller.request(`sum ${first} ${end}`))
      const booked = JSON.stringify([end - first, sum])
      if (found !== booked)
        throw new Error(`accounts ${first} to ${end - 1} have count and sum ${found}, not ${booked}`)
    })
  }

  async #forPages(atOnce: number, work: (page: Page) => Promise<unknown>): Promise<void> {
    for (let index = 0; index < this.#pages.length; index += atOnce) {
      await Promise.all(this.#pages.slice(index, index + atOnce).map(work))
    }
  }

  #anyAccount(): number {
    return this.#random.between(0, this.accounts - 1)
  }

  #book(account: number, amount: number): void {
    const page = this.#pages[Math.floor(account / PAGE)] as Page
    page.sum += amount
  }
}

function checkBalance(answer: unknown): void {
  if (typeof answer !== 'number' || Math.abs(answer - FIRST_BALANCE) > FIRST_BALANCE / 2) {
    throw new Error(`the bank answers ${JSON.stringify(answer)}, which no account can hold`)
  }
}
