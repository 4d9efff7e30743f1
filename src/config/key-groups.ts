/** Sorts the keys of hp.cfg for people, so that the reference and `config ls` begin with those that most operators set. */
import type { ConfigKey } from './keys.ts'

export const EVERYDAY_KEYS: readonly ConfigKey[] = [
  'name',
  'peers',
  'announce',
  'ip',
  'peerport',
  'restrict',
  'pubport',
  'pubcert',
  'pubkeyfile',
  'pubproxies',
  'puborigins',
  'pubmaxsize',
  'history',
  'sandbox',
  'adminport',
  'loglevel'
]

/** These serve only the contracts, clients and files of HotPocket and its prototype. */
export const COMPATIBILITY_KEYS: readonly ConfigKey[] = [
  'hpport',
  'contractkey',
  'contractpeers',
  'hotpocket',
  'keytype'
]
