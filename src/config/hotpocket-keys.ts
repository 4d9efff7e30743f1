import { objectKey, switchKey } from './specs.js'

/** The keys of hp.cfg that matter only to a contract with the interface `hotpocket`. */
export const hotpocketKeys = {
  patch: objectKey({
    scope: 'network',
    doc: 'For `hotpocket`: further fields of the first patch.cfg.'
  }),
  contractkey: switchKey({
    fallback: false,
    doc: 'Give a `hotpocket` contract this node’s secret key, and thus its vote.'
  }),
  contractpeers: switchKey({
    fallback: false,
    doc: 'Dial the addresses that a `hotpocket` contract names with `updatePeers`.'
  })
}
