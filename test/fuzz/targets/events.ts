import { isDeepStrictEqual } from 'node:util'
import { formatCursor, parseCursor } from '../../../src/base/codec/events/cursor.ts'
import { checkEvents } from '../../../src/base/codec/events/list.ts'
import { checkPatterns } from '../../../src/base/codec/events/topics.ts'
import { decodeMessages } from '../../../src/client/events/messages.ts'
import { parseParameters, SERVER_SENT } from '../../../src/users/events/by-http.ts'
import { JSON_LINES, parseCallBody } from '../../../src/users/events/by-web-socket.ts'
import { ALL_TOPICS, choose } from '../../../src/users/events/choice.ts'
import { Chunks } from '../../../src/users/events/chunks.ts'
import { LedgerEvents } from '../../../src/users/events/ledger-events.ts'
import { READ_BYTES_MAX, type SubscriptionRequest } from '../../../src/users/events/request.ts'
import { masksOf } from '../../../src/users/events/summaries.ts'
import type { StreamFormat } from '../../../src/users/events/types.ts'
import { HttpError } from '../../../src/users/http/errors.ts'
import { parseQuery } from '../../../src/users/http/target.ts'
import { claim, target } from '../engine/target.ts'
import { textOf, utf8 } from './shared.ts'

const LIST = 'bids/7 {"price": 5, "by": "é"}\nbids/12/top [1,null]\nclosed "a\\nb"\n'

/** All that a subscriber gets of a ledger. */
function streamOf(ledger: LedgerEvents, patterns: string[], format: StreamFormat): Buffer {
  const parts: Buffer[] = []
  for (let from: number | null = 0; from !== null;) {
    const { bytes, cursor } = new Chunks().next(ledger, from, choose({ patterns, format }, ALL_TOPICS))
    parts.push(bytes)
    from = cursor.count
  }
  return Buffer.concat(parts)
}

function checkList(input: Uint8Array): string {
  const fault = checkEvents(input, true)
  if (fault !== null) return fault
  const lines = Buffer.from(input)
    .toString()
    .split('\n')
    .slice(0, -1)
    .filter((line) => !line.startsWith('~'))
  const emitted = lines.map((line) => [line.split(' ', 1)[0], JSON.parse(line.slice(line.indexOf(' ')))])
  const ledger = new LedgerEvents(7, 7000, input)
  const last = String(emitted.at(-1)?.[0] ?? 'a')
  for (const prefix of ['', last.slice(0, -1), last.slice(0, last.indexOf('/') + 1)]) {
    const wanted = emitted.filter(([topic]) => topic.startsWith(prefix))
    const messages = decodeMessages(streamOf(ledger, [`${prefix}*`], JSON_LINES))
    const got = messages?.map((message) => message.type === 'event' && [message.topic, message.value])
    claim(isDeepStrictEqual(got, wanted), 'a subscriber gets other events than were emitted')
    const isSummed = masksOf([`${prefix}*`, last]).every((mask) => (ledger.summary & mask) === mask)
    claim(isSummed || wanted.length === 0, 'the summary rules out a topic of the ledger')
  }
  const stream = streamOf(ledger, ['*'], SERVER_SENT).toString()
  claim(stream.split(/[\r\n]/).length === 3 * lines.length + 1, 'an event forges a line of the server-sent stream')
  return 'taken'
}

function checkRequest(request: SubscriptionRequest | string): string {
  if (typeof request === 'string') return request
  const { patterns, cursor, read } = request
  claim(checkPatterns(patterns) === null && (read?.length ?? 0) <= READ_BYTES_MAX, 'it exceeds a bound')
  claim(cursor === null || isDeepStrictEqual(parseCursor(formatCursor(cursor)), cursor), 'the cursor changes')
  return 'taken'
}

export const eventTargets = [
  target('event-list', "a contract's events are refused, or reach subscribers as they were emitted", () => ({
    shape: 'text',
    errors: [],
    words: ['\n', '\r', ' ', '/', '"', ',"topic":"b"', '\u2028', '\ufeff', '[', 'a 1\n'],
    seeds: [LIST, `~${'a'.repeat(64)} a 1\na 2\n`, 'a 1\n', ''].map(utf8),
    run: checkList
  })),
  target('subscribe-call', 'a subscription by WebSocket is refused in words, or is within its bounds', () => ({
    shape: 'json',
    errors: [],
    words: ['topics', 'cursor', 'listens', '*', '12-1700000000000-3'],
    seeds: ['{"topics":["a","b/*"],"cursor":"12-1700000000000-3","listens":true}', '{"topics":["*"]}\nget'].map(utf8),
    run: (input) => checkRequest(parseCallBody(Buffer.from(input)))
  })),
  target('subscribe-query', 'a subscription by HTTP is refused in words, or is within its bounds', () => ({
    shape: 'text',
    errors: [HttpError],
    words: ['topics=', 'cursor=', 'read=', '&', ',', '*', '%2A', '-', '\n'],
    seeds: ['topics=a,b/*&cursor=12&read=get', 'topics=a\n12-1700000000000'].map(utf8),
    run: (input) => {
      const [query = '', lastEventId] = textOf(input).split('\n')
      return checkRequest(parseParameters(parseQuery(query, ['topics', 'cursor', 'read']), lastEventId))
    }
  })),
  target('event-messages', "a node's messages to a subscriber are refused, or have usable cursors", () => ({
    shape: 'text',
    errors: [],
    words: ['"type"', '"cursor"', '"bytes"', '"state"', '"gap"', 'null', '\n'],
    seeds: [
      streamOf(new LedgerEvents(7, 7000, utf8(LIST)), ['*'], JSON_LINES),
      utf8('{"type":"gap","code":"pruned","reason":"r"}\n{"type":"state","bytes":"AAE=","cursor":"7-7000"}\n'),
      utf8('{"type":"behind","reason":"r"}\n{"type":"progress","isLive":true,"cursor":"7"}\n{"type":"new"}\n')
    ],
    run: (input) => {
      const messages = decodeMessages(input)
      for (const { type, cursor } of messages ?? []) {
        const mayLack = cursor === undefined && (type === 'gap' || type === 'behind')
        claim(mayLack || parseCursor(cursor ?? '') !== null, 'a message without a usable cursor is taken')
      }
      return messages?.[0]?.type ?? 'none'
    }
  }))
]
