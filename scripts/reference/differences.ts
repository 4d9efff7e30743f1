/** The JavaScript references explain each call once. The other languages' pages list signatures, and these differences. */
import { arrange, blocks, fenced } from './markdown.ts'

/** A page's sections by title. The JavaScript page has a section of the same title. */
export type Outline = Record<string, { names: readonly string[]; differences?: readonly string[] }>

/** Says once what holds for all sections of an outline. `page` is the JavaScript reference. */
export const likeJavaScript = (page: string): string =>
  `The calls work [as in JavaScript](${page}), whose reference has the same sections. Each section here lists the differences.`

/** Returns the sections, each with its declarations and its differences. */
export function describeOutline(language: string, code: ReadonlyMap<string, string>, outline: Outline): string {
  const groups = Object.fromEntries(Object.entries(outline).map(([title, { names }]) => [title, names]))
  return arrange(code, groups, (declarations, title) =>
    blocks(fenced(language, declarations), (outline[title]?.differences ?? []).map((each) => `- ${each}`).join('\n'))
  )
}

export const PYTHON_CONTRACT: Outline = {
  'Serve requests': {
    names: ['serve', 'Request', 'Refusal', 'Ledger'],
    differences: [
      'The handler must not be `async`.',
      "`request.file` is a dictionary with an upload's `id`, `name`, `type` and `size`.",
      '`ledger.db` behaves like a `sqlite3` connection, and [needs no `commit()`](../reference/sqlite.md#transactions).'
    ]
  },
  'Keep data': {
    names: ['State'],
    differences: [
      '`set` refuses bytes, sets, NaN, numbers as dictionary keys, and subclasses such as an enum or a `Counter`. A tuple comes back as a list.',
      '`range` returns the (key, value) pairs from `start` to before `end`, and the `start` of the next page, or None on the last.'
    ]
  },
  'Take and serve files': { names: ['Files', 'FileAnswer'] },
  'Schedule jobs': { names: ['Job'] },
  'Talk to the other nodes': {
    names: ['PartyLine'],
    differences: [
      'Calls block, and `timeout` is in seconds.',
      "`receive` returns a validator's key and its value.",
      '`median` returns a whole number as an int.',
      'In `collect`, `accept` must take both the value and the key of its validator.'
    ]
  },
  'Stay within limits': { names: ['Limits'] }
}

export const PYTHON_HARNESS: Outline = {
  'Test a contract': {
    names: ['Network', 'User', 'Validator', 'File', 'Refused', 'LedgerFailed'],
    differences: [
      '`Network` replaces `startNetwork`.',
      'A refused message raises `Refused`, with the text that the user would see. A failed ledger raises `LedgerFailed`, as does a failure in `advance`.',
      '`together` runs several (user, message) pairs in one ledger, and returns the answers, with a `Refused` for each refusal.',
      "`events` holds tuples of the topic, the value and, for `emit_to`, the readers' sorted keys.",
      '`download` returns a named tuple of `name`, `type` and `bytes`, and raises `ValueError` if the answer is not a file.',
      "`user.seed` is the secret for the client's `Key(seed)`, or None for a user named by a public key."
    ]
  }
}

export const PYTHON_CLIENT: Outline = {
  'Connect, request and read': {
    names: ['Client', 'File', 'CutOff'],
    differences: [
      'Calls block, and durations are in seconds. Neither `timeout` nor `patience` interrupts a large transfer that is making progress.',
      'Threads may share a client. It survives a fork, and can be passed to a process pool. `close` closes only idle connections, and a later call reconnects.',
      "A URL's query is not sent.",
      '`network` only keeps the client from signing for another network.',
      "`clock_lag` is how far [this machine's clock may be behind](../reference/clients.md#clock-skew). Within that, the client trusts the node's time, so a dishonest node can hold a request that much longer. It still runs at most once.",
      'Above 128 KiB, `life` defaults to 240 unless you have shortened `timeout`.',
      'With `receipt=True`, a call returns `(answer, receipt)`.',
      '`request_many` runs up to 1,024 messages in order under one signature, or 32 with receipts. It returns their answers, with a `ClientError` for each refusal.',
      '`read` with `raw=True` is `readRaw`. The answer of a contract without a library keeps its final newline. `on_cut_off` gets a named tuple of `seq` and `age_ms`.',
      '`upload` takes a path, bytes or an open binary file, and guesses `type` from the name. Without `on_progress`, it shows its progress if standard error is a terminal. A file that changes meanwhile raises `OSError`.',
      '`read` decodes a file by its type, which can round a number. `download` returns its exact `bytes`, up to 256 MiB, with the `name` and `type` that a browser would get. Any other answer raises `bad_answer`.'
    ]
  },
  Errors: {
    names: ['ClientError'],
    differences: [
      'The other attributes are `code`, `receipt` and `status`, the HTTP status if something other than a node has answered, such as a proxy.'
    ]
  },
  Keys: {
    names: ['Key'],
    differences: [
      '`Key()` makes a new key, and `Key(seed)` restores one from its 32-byte `seed`. `public_key` is the user as the contract sees it.',
      '`Key.load_or_create` is `loadOrCreateKeyFile`. There are no passkeys or recovery phrases.'
    ]
  },
  Events: {
    names: ['Subscription', 'Event'],
    differences: [
      'Loop over a subscription with `for`. An event is a named tuple with `topic`, `value`, `seq`, `time_ms`, `index` and `cursor`.',
      'If the client was given a `key`, a subscription gets the private events of that user, and runs `read` as that user. `private` overrides this.',
      '`on_gap` gets only the reason.',
      "Threads that share a subscription get each event once between them. A forked process continues independently from the subscription's `cursor`.",
      'Any thread or signal handler may call `close`, which does not block.'
    ]
  }
}

export const GO_CONTRACT: Outline = {
  'Serve requests': {
    names: ['Serve', 'ServeWith', 'Options', 'Handler', 'Request', 'Refusal', 'Ledger'],
    differences: [
      'A handler answers with a `string`, a `[]byte`, or any other value as JSON. An error or a panic fails the request, and only the text of a `Refusal` reaches the user.',
      'Use a `Ledger` from one goroutine only.',
      '`JSON` also refuses a message that does not fit `target`. In an `any`, an integer that a `float64` would round becomes a `json.Number`.'
    ]
  },
  'Keep data': {
    names: ['State', 'Range', 'Entry', 'Source'],
    differences: [
      'Errors are panics, which fail only the current request.',
      '`Get` decodes as `Request.JSON` does. If the key is missing, it returns false and leaves `target` alone.',
      '`Set` refuses a field whose value JSON would drop, such as an unexported one without the tag `json:"-"`. It also refuses a string that is not UTF-8, so keep bytes in a `[]byte`.',
      "A `Range` field's zero value means its default. `next` is empty on the last page."
    ]
  },
  'Schedule jobs': {
    names: ['Job'],
    differences: [
      'In `Ledger.Schedule`, `every` is whole seconds, or 0 to run the job once. For a repeating job, a zero `at` means the start of 1970.',
      'Missed runs cannot be skipped.'
    ]
  },
  'Talk to the other nodes': {
    names: ['PartyLine', 'PartyMessage'],
    differences: [
      '`Timeout` limits each call, and is reset to 5 seconds before each request.',
      '`Everybody` returns the messages sorted by key.',
      'A node without a number passes `math.NaN()` to `Median`.'
    ]
  },
  'Stay within limits': { names: ['Variables'] }
}

export const RUST_CONTRACT: Outline = {
  'Serve requests': {
    names: ['serve', 'Request'],
    differences: ['An `Err` refuses the request, and tells the user why. A panic also fails only its request.']
  },
  'Change files': {
    names: ['write', 'append', 'remove', 'create_dir'],
    differences: ['These fail in a read, and do not write to a symbolic link.']
  }
}

export const C_CONTRACT: Outline = {
  'Serve requests': {
    names: ['hp_serve', 'hp_handler', 'struct hp_request', 'hp_answer', 'hp_refuse'],
    differences: ['A handler calls either `hp_answer` or `hp_refuse`, once. If it crashes, the whole ledger fails.']
  },
  'Change files': {
    names: ['hp_fopen', 'hp_remove', 'hp_mkdir'],
    differences: ['Close each file before the handler returns. You cannot write in a read, or to a symbolic link.']
  }
}
