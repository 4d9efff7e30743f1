import type { UnitMutant } from './unit-mutants.js'

function caughtBy(test: string, rows: [name: string, file: string, from: string, to: string][]): UnitMutant[] {
  return rows.map(([name, file, from, to]) => ({
    name: `gossip: ${name}`,
    replacements: [{ file: `network/gossip/${file}.ts`, from, to }],
    test: `test/unit/network/${test}.test.ts`
  }))
}

/** Faults in the bounds around gossipsub. */
export const GOSSIP_MUTANTS: UnitMutant[] = [
  ...caughtBy('gossip-reader', [
    ['read beyond the time that its sender has', 'gossip-reader', 'restMs < REST_MIN_MS ? 0 : restMs', 'restMs * 0'],
    ['one frame is taken whole beyond that time', 'gossip-reader', 'part !== parts[0]', 'false']
  ]),
  ...caughtBy('gossip-intake', [
    ['the handler costs nothing', 'intake', 'baseMs + handlerMs', 'baseMs'],
    ['a message counts as handled too early', 'gossipsub', 'process.nextTick(resolve)', 'resolve()'],
    ['a step of the clock loses the subscribers', 'gossip', 'of old.subscribers(topic)', 'of next.subscribers(topic)'],
    ['an echo holds back a deferred message', 'gossip', 'this.#sendTo(late, topic, data)', ''],
    ['each ignored vote leaves a record', 'intake', 'new Promise(() => {})', 'TopicValidatorResult.Ignore']
  ]),
  ...caughtBy('gossip-order', [
    ['votes wait behind the party line', 'gossip-order', 'endsWith(frame, this.#partyLineTopic)', 'false'],
    ['the party line starves', 'gossip-order', 'PARTY_LINE_SHARE = 1 / 4', 'PARTY_LINE_SHARE = 0'],
    ['a backlog has no bound', 'outbox', 'this.unsentBytes > this.#options.maxBytes', 'false']
  ]),
  ...caughtBy('gossip-frame', [['a field repeats without end', 'gossip-frame', '--left[part.kind] < 0', 'false']]),
  ...caughtBy('paths', [['withdrawn messages are announced', 'intake', 'this.#offers[topic] = []', '']]),
  ...caughtBy('cluster', [
    ['a deferred message outlives the next', 'gossip', '    clearTimeout(this.#deferred[topic])\n    if', '    if']
  ])
]
