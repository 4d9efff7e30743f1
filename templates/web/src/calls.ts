/** The contract's side of typed calls. A message is a call's name, and then its input as JSON, such as `post {"title":…}`. */
import { type Handler, type Ledger, Refusal, type Request } from 'hp-p2p/contract'
import * as v from 'valibot'

/** The schema of a text that a user has typed. */
export const text = (maxLength: number) =>
  v.pipe(
    v.string(),
    v.trim(),
    v.nonEmpty('this must not be blank'),
    v.maxLength(maxLength, `this can have at most ${maxLength} characters`)
  )

/** Defines a call. Anybody can send any bytes, so `handle` runs only if the input fits the schema. */
export function call<Schema extends v.GenericSchema, Answer>(
  schema: Schema,
  handle: (input: v.InferOutput<Schema>, ledger: Ledger, request: Request) => Answer
) {
  function run(input: unknown, ledger: Ledger, request: Request): Answer {
    const checked = v.safeParse(schema, input, { abortEarly: true })
    if (checked.success) return handle(checked.output, ledger, request)
    const [issue] = checked.issues
    throw new Refusal(`${v.getDotPath(issue) ?? 'input'}: ${issue.message}`)
  }
  return { schema, run }
}

function parseInput(json: string): unknown {
  try {
    return json === '' ? undefined : JSON.parse(json)
  } catch {
    throw new Refusal("the text after the call's name must be JSON")
  }
}

/** Returns a handler for `serve`, which runs the call that a message names. */
export function dispatch(calls: Record<string, { run: ReturnType<typeof call>['run'] }>): Handler {
  const byName = new Map(Object.entries(calls))
  return (request, ledger) => {
    const [name = ''] = request.text.split(' ', 1)
    const called = byName.get(name)
    if (called === undefined) throw new Refusal(`the calls are ${[...byName.keys()].join(', ')}`)
    return called.run(parseInput(request.text.slice(name.length + 1)), ledger, request)
  }
}
