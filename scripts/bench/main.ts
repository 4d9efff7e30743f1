/** `npm run bench NAME` runs one benchmark. docs/development/benchmarks.md says what each measures. */
import { refuse } from '../options.js'

const BENCHES: Record<string, () => Promise<unknown>> = {
  aged: () => import('./aged/index.js'),
  ahead: () => import('./ahead.js'),
  attack: () => {
    const on = /--on[ =](\w+)/.exec(process.argv.join(' '))?.[1]
    if (on === 'reads') return import('./attack-reads.js')
    return on === 'requests' ? import('./bad-requests.js') : import('./attack.js')
  },
  bank: () => import('./bank/index.js'),
  drift: () => import('./bank/drift.js'),
  events: () => import('./events.js'),
  idle: () => import('./idle.js'),
  load: () => import('./load/index.js'),
  memory: () => import('./memory.js'),
  multisig: () => import('./multisig/index.js'),
  office: () => import('./office/index.js'),
  publish: () => import('./bank/publish.js'),
  return: () => import('./return/index.js'),
  rival: () => import('./rival/index.js'),
  scale: () => import('./scale.js'),
  slow: () => import('./slow.js'),
  steady: () => import('./bank/steady.js'),
  store: () => import('./store.js'),
  trust: () => import('./trust.js'),
  webhooks: () => import('./webhooks.js')
}

const name = process.argv[2] ?? ''
const bench = Object.hasOwn(BENCHES, name) ? BENCHES[name] : undefined
if (bench === undefined)
  refuse(`usage: npm run bench NAME -- OPTIONS\nThe names are ${Object.keys(BENCHES).join(', ')}.`)
await bench()
