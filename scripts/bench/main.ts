/** `npm run bench NAME` runs one benchmark. docs/development/benchmarks.md says what each measures. */
import { refuse } from '../options.ts'

const BENCHES: Record<string, () => Promise<unknown>> = {
  aged: () => import('./aged/index.ts'),
  ahead: () => import('./ahead.ts'),
  attack: () => {
    const on = /--on[ =](\w+)/.exec(process.argv.join(' '))?.[1]
    if (on === 'reads') return import('./attack-reads.ts')
    if (on === 'refusals') return import('./refusals.ts')
    return on === 'requests' ? import('./bad-requests.ts') : import('./attack.ts')
  },
  bank: () => import('./bank/index.ts'),
  drift: () => import('./bank/drift.ts'),
  events: () => import('./events.ts'),
  files: () => import('./files/index.ts'),
  idle: () => import('./idle.ts'),
  import: () => import('./import.ts'),
  load: () => import('./load/index.ts'),
  memory: () => import('./memory.ts'),
  multisig: () => import('./multisig/index.ts'),
  office: () => import('./office/index.ts'),
  publish: () => import('./bank/publish.ts'),
  return: () => import('./return/index.ts'),
  rival: () => import('./rival/index.ts'),
  scale: () => import('./scale.ts'),
  slow: () => import('./slow.ts'),
  steady: () => import('./bank/steady.ts'),
  store: () => import('./store.ts'),
  trust: () => import('./trust.ts'),
  webhooks: () => import('./webhooks.ts')
}

const name = process.argv[2] ?? ''
const bench = Object.hasOwn(BENCHES, name) ? BENCHES[name] : undefined
if (bench === undefined)
  refuse(`usage: npm run bench NAME -- OPTIONS\nThe names are ${Object.keys(BENCHES).join(', ')}.`)
await bench()
