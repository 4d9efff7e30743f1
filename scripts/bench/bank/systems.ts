/** The names of the bank benchmark's systems, such as `node`, `sqlite-before:1000000` or `comet-bank`. */
import { BANK_NAMES, type BankName } from '../../../test/helpers/bank.js'

export const RIVALS = ['comet-bank', 'cometbft'] as const

/** So many pages of accounts are opened or added up at once, which lets them share a ledger. */
export const PAGES_AT_ONCE = 10

export interface BankSystem {
  bank: BankName | (typeof RIVALS)[number]
  /** It runs on the built copy in `--before`. */
  isBefore: boolean
  isUnsigned: boolean
  /** Overrides `--accounts`. */
  accounts: number | undefined
}

const OWN = new RegExp(`^(${BANK_NAMES.join('|')})(-before)?(-unsigned)?(?::([1-9]\\d{0,8}))?$`)
const RIVAL = /^(cometbft$|comet-bank)()()(?::([1-9]\d{0,8}))?$/

export const isRival = (bank: string): bank is (typeof RIVALS)[number] => RIVALS.some((rival) => rival === bank)

/** @throws Error for an unknown name */
export function parseSystem(name: string): BankSystem {
  const [, bank, before, unsigned, accounts] = OWN.exec(name) ?? RIVAL.exec(name) ?? []
  if (bank === undefined) throw new Error(`${name} is no system; npm run bench bank -- --help lists them`)
  return {
    bank: bank as BankSystem['bank'],
    isBefore: Boolean(before),
    isUnsigned: Boolean(unsigned),
    accounts: accounts === undefined ? undefined : Number(accounts)
  }
}
