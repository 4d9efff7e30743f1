/**
 * `npm run bench` measures networks of real processes; `npm run bench state` the state store alone, `npm run bench absence` a return after many ledgers, `npm run bench restart` one after a kill,
 * `npm run bench attack` what hostile users cost the others, `npm run bench sandbox` what the sandbox costs an execution,
 * `npm run bench reads` read-only runs, `npm run bench scale` the messages of large networks.
 * `npm run bench slow` measures what a slow or dead validator costs the others.
 * `npm run bench signed` compares the two user protocols, and `npm run bench rival` hp-p2p with CometBFT.
 * `npm run bench bank` compares an application on each library with CometBFT.
 * `npm run bench events` measures 10,000 subscribers on one node.
 * `npm run bench store` measures the disk, a restart and a join with a million accounts.
 */
const BENCHES: Record<string, () => Promise<unknown>> = {
  absence: () => import('./absence.js'),
  attack: () => import('./attack.js'),
  bank: () => import('./bank/index.js'),
  events: () => import('./events.js'),
  reads: () => import('./reads.js'),
  restart: () => import('./restart.js'),
  rival: () => import('./rival/index.js'),
  sandbox: () => import('./sandbox.js'),
  scale: () => import('./scale.js'),
  signed: () => import('./signed.js'),
  slow: () => import('./slow.js'),
  state: () => import('./state.js'),
  store: () => import('./store.js')
}

const bench = BENCHES[process.argv[2] ?? '']
await (bench === undefined ? import('./nodes.js') : bench())
