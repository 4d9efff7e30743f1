/** The contract library for Node.js. The build makes one file of it, which has no dependencies and may be copied. */
import { type Ledger, limits, Refusal, type Request, type ServeOptions } from './node/api.js'
import { fs, loadBuiltin } from './node/builtins.js'
import { encode, type Message, requestOf, splitMessages } from './node/framing.js'
import { parseJson } from './node/json.js'
import { Outputs, SHARE } from './node/outputs.js'
import { type FdList, Party } from './node/party.js'
import { Store } from './node/state.js'

export * from './node/api.js'

/** Calls `handle` for each message of this ledger, in the agreed order. Its result is the answer: text, bytes or JSON. */
export async function serve(
  handle: (request: Request, ledger: Ledger) => unknown,
  options: ServeOptions = {}
): Promise<void> {
  const list = (fs.fstatSync(0).isCharacterDevice() ? undefined : parseJson(fs.readFileSync(0, 'utf8'))) as
    | FdList
    | undefined
  if (list?.user === undefined)
    throw new Error('a node with the fdlist interface must start this contract: try `hp-p2p dev`')
  const [readOnly, isRaw] = [list.readonly === true, options.raw === true]
  const [state, party, outputs] = [new Store(readOnly), new Party(list), new Outputs()]
  const fds = new Map(Object.entries(list.user))
  let draws = 0
  const random = () => {
    const digest = loadBuiltin('node:crypto').createHash('sha256').update(`${list.lcl}:${draws++}`).digest()
    return Number(digest.readBigUInt64BE() >> 11n) / 2 ** 53
  }
  const send = (user: string, value: unknown) =>
    !readOnly && fds.has(user) && outputs.add(user, encode('-', value, isRaw), SHARE.send)
  const agreed = { time: Number(list.time), hash: list.lcl, unl: [...list.unl], users: [...fds.keys()] }
  const ledger: Ledger = { ...agreed, node: list.pubkey, state, party, random, send }

  const transact = async (work: () => unknown): Promise<Refusal | null> => {
    const written = outputs.parts.length
    party.nextRequest()
    state.pending.clear()
    try {
      await work()
      for (const [key, text] of state.pending) state.committed.set(key, text)
      return null
    } catch (error) {
      outputs.withdraw(written)
      if (error instanceof Refusal) return error
      console.error(error)
      return new Refusal('the contract failed on this request')
    }
  }

  for (const [user, [source]] of fds) {
    const input = fs.readFileSync(source, 'latin1')
    if (input === '' && !readOnly) continue
    const whole = (): Message[] => [{ id: '-', payload: isRaw ? input : input.replace(/\n$/, '') }]
    let count = 0
    for (const { id, payload, quote = '' } of isRaw || readOnly ? whole() : splitMessages(input)) {
      const refusal = await transact(async () => {
        if (++count > limits.userMessages) throw new Refusal('too many messages in one ledger')
        const answer = await handle(requestOf(user, payload, readOnly), ledger)
        if (answer instanceof Error) throw answer
        if (!outputs.add(user, quote + encode(id, answer, isRaw), SHARE.answer))
          throw new Refusal('the answer is too large')
      })
      if (refusal !== null) outputs.add(user, quote + encode(id, refusal, isRaw), SHARE.error)
      if (count > limits.userMessages) break
    }
  }
  const refusal = readOnly ? null : await transact(() => options.onLedger?.(ledger))
  if (refusal !== null) console.error(`onLedger: ${refusal.message}`)
  party.socket?.destroy()
  state.save()
  for (const { user, data } of outputs.parts) fs.writeFileSync(fds.get(user)?.[1] as number, data, 'latin1')
}
