/** `npm run bench NAME` runs one benchmark. docs/development/benchmarks.md says what each measures. */
const BENCHES: Record<string, () => Promise<unknown>> = {
  absence: () => import('./absence.js'),
  ahead: () => import('./ahead.js'),
  attack: () =>
    /--on[ =]requests\b/.test(process.argv.join(' ')) ? import('./bad-requests.js') : import('./attack.js'),
  bank: () => import('./bank/index.js'),
  calls: () => import('./calls.js'),
  chart: () => import('./bank/draw.js'),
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
