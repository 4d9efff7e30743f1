import type { UnitMutant } from './unit-mutants.js'

type Row = [name: string, file: string, from: string, to: string]

const SUBSCRIPTION = 'users/events/subscription.ts'
const LOG = 'users/events/event-log.ts'
const FEED = 'client/events/feed.ts'

const ROWS_BY_TEST: Record<string, Row[]> = {
  'test/unit/contract/events.test.ts': [
    ['they are taken beside an older release', 'contract/run/events.ts', ' && wireOf(config) >= WIRE.events', ''],
    ['they escape the output limit', 'contract/fdlist/channels.ts', 'let total = eventBytes', 'let total = 0']
  ],
  'test/unit/events/list.test.ts': [
    ['a value forges members of its message', 'codec/events/list.ts', '!isJson(value)', 'false'],
    ['a value forges lines of the stream', 'codec/events/list.ts', "line.includes('\\r')", 'false']
  ],
  'test/unit/events/hub.test.ts': [
    ['a cursor within a ledger repeats it', SUBSCRIPTION, 'ledger, count ?? 0,', 'ledger, 0,'],
    ['the rest of a large ledger is skipped', 'users/events/chunks.ts', '    count = after\n', ''],
    ['a gap is silent', SUBSCRIPTION, 'if (this.#gap === null) return', 'return'],
    ['a cursor of another history passes', SUBSCRIPTION, 'ownMs !== null && ownMs !== timeMs', 'false'],
    ['a cursor of another network waits', SUBSCRIPTION, 'head.timeMs >= timeMs', 'false'],
    ['a node that is behind says nothing', SUBSCRIPTION, 'isAhead || lag !== null', 'false'],
    ['a quiet cursor grows stale', SUBSCRIPTION, 'silentMs >= HEARTBEAT_MS || ', ''],
    ['a slow subscriber gets all at once', SUBSCRIPTION, 'if (this.#isSending || ', 'if ('],
    ['events follow the head, not the state', SUBSCRIPTION, 'after({ seq: state.seq, timeMs })', 'after(log.head)'],
    ['a gap can be passed without the state', SUBSCRIPTION, 'this.#needsState ? {} :', 'false ? {} :'],
    [
      'ledgers that were passed over are skipped',
      'users/events/hub.ts',
      'for (const subscription of this.#open.keys()) subscription.wake()',
      ''
    ],
    ['an empty ledger overtakes an execution', LOG, 'this.#early.size > EARLY_MAX', 'true'],
    ['old ledgers take all the time', LOG, 'tookMs * (isBusy() ? 3 : 1)', '0'],
    [
      'old ledgers are read for each subscriber',
      'users/events/summaries.ts',
      'summary === 0 || masks.every((mask) => (summary & mask) !== mask)',
      'summary === 0'
    ]
  ],
  'test/unit/events/subscribers.test.ts': [
    [
      'a subscriber stays in the proposals',
      'users/events/by-web-socket.ts',
      'link.setListening(listens)',
      'void listens'
    ],
    ['a browser returns to its first cursor', 'users/events/by-http.ts', 'lastEventId || ', ''],
    ['the client passes on a repeated event', FEED, "type === 'event' && this.#cursor !== null", 'false'],
    ['the client accepts the gap of its first node', FEED, "message.type === 'gap' || message.type", 'message.type'],
    [
      'the client swallows a gap',
      'client/events/subscription.ts',
      'else if (onState === undefined)',
      'else if (false)'
    ],
    ['a state forges members of its message', 'node/events/read-state.ts', ' && isJson(text)', '']
  ],
  'test/unit/events/left-out-listeners.test.ts': [
    ['a listener is left out in silence', 'node/inputs/left-out-listeners.ts', 'named.has(user.key)', 'true'],
    ["the prototype's clients get a new notice", 'users/prototype/protocol.ts', "'not_listening',", '']
  ],
  'test/unit/events/archive.test.ts': [
    [
      'any closed ledger counts as empty',
      'node/events/events.ts',
      ' && agreedRootOf(header.result) === EMPTY_OUTPUTS_ROOT',
      ''
    ],
    [
      'outputs that are not here count as empty',
      'node/events/archive.ts',
      'outputs && { timeMs: own.timeMs, list: eventsIn(outputs) }',
      '{ timeMs: own.timeMs, list: eventsIn(outputs ?? []) }'
    ]
  ]
}

/** Faults in emitting, serving and following events. */
export const EVENT_MUTANTS: UnitMutant[] = Object.entries(ROWS_BY_TEST).flatMap(([test, rows]) =>
  rows.map(([name, file, from, to]) => ({ name: `events: ${name}`, replacements: [{ file, from, to }], test }))
)
