import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { json } from 'node:stream/consumers'
import { connectInTurn, nextInput, openSocket, type Site, type User, userOf } from './cluster.ts'
import { connectHttpUsers } from './http-users.ts'

/** The users of a larger crowd share connections. The benchmark has too few file descriptors for all networks' crowds. */
const SOCKETS_MAX = 1000

interface Reply<T> {
  result?: T
}

function resultOf<T>(reply: Reply<T>): T {
  if (reply.result === undefined) throw new Error(`CometBFT answers ${JSON.stringify(reply)}`)
  return reply.result
}

export async function query<T>(address: string, path: string): Promise<T> {
  const response = await new Promise<IncomingMessage>((resolve, reject) =>
    get(`http://${address}/${path}`, resolve).on('error', reject)
  )
  return resultOf((await json(response)) as Reply<T>)
}

const call = (method: string, params: object): string => JSON.stringify({ jsonrpc: '2.0', id: 1, method, params })
const toBase64 = (bytes: string | Buffer): string => Buffer.from(bytes).toString('base64')

interface Outcome {
  code: number
  data?: string | null
  value?: string | null
}

/** Returns the data in the reply to a transaction or a query. @throws Error for a refusal */
function dataOf(reply: string): string {
  const result = resultOf<{ height?: string; tx_result?: Outcome; response?: Outcome }>(JSON.parse(reply))
  const outcome = result.tx_result ?? result.response
  if (outcome?.code !== 0 || result.height === '0') throw new Error(`input refused: ${reply}`)
  return Buffer.from(outcome.data ?? outcome.value ?? '', 'base64').toString()
}

/** One connection, on which one call is under way at a time. A refusal ends the measurement. */
export interface Caller {
  /** Resolves with the transaction's result. A lone user is answered soonest by `broadcast_tx_commit`. */
  commit(transaction: string | Buffer): Promise<string>
  ask(question: string): Promise<string>
  close(): void
}

export async function connectCaller(address: string, site: Site): Promise<Caller> {
  let resolveCall = (_: string): void => {}
  const socket = await openSocket(`ws://${address}/websocket`, site, (data) => resolveCall(dataOf(data.toString())))
  const send = (method: string, params: object): Promise<string> =>
    new Promise((resolve) => {
      resolveCall = resolve
      socket.send(call(method, params))
    })
  return {
    commit: (transaction) => send('broadcast_tx_commit', { tx: toBase64(transaction) }),
    ask: (question) => send('abci_query', { data: Buffer.from(question).toString('hex') }),
    close: () => socket.close()
  }
}

export function userOfCaller(caller: Caller, site: Site): User {
  return userOf(() => caller.commit(nextInput()), caller.close, site)
}

/** Stores one key, and asks for it again and again. */
export async function readerOfCaller(caller: Caller, site: Site): Promise<User> {
  const input = nextInput()
  const [key = '', value] = input.split('=')
  await caller.commit(input)
  const read = async (): Promise<void> => {
    const answer = await caller.ask(key)
    if (answer !== value) throw new Error(`wrong answer: ${answer}`)
  }
  return userOf(read, caller.close, site)
}

interface Transaction {
  bytes: string | Buffer
  onExecuted?(): void
}

/** Makes the next transaction of the user with this index, which holds so many inputs. */
type NextTransaction = (user: number, inputs: number) => Transaction

const nextKeyAndValue: NextTransaction = () => ({ bytes: nextInput() })

/** Each user waits for its result in `broadcast_tx_commit`, which is CometBFT's way to do that in one HTTP call. */
export function connectHttpCrowd(
  addressOf: (node: number) => string,
  site: Site,
  count: number,
  next = nextKeyAndValue
): Promise<User[]> {
  return connectHttpUsers(site, count, {
    urlOf: (user) => `http://${addressOf(user % site.size)}`,
    cheapPath: '/health',
    ask: async (post, user) => {
      const { bytes, onExecuted } = next(user, 1)
      dataOf((await post('/', call('broadcast_tx_commit', { tx: toBase64(bytes) }))).text)
      onExecuted?.()
    }
  })
}

/**
 * A crowd costs the node least when one subscriber reads each executed block for all users. It leaves with the last of them.
 *
 * @param next with this, the inputs that a user sends at once share a transaction, as they share a signature in our client
 */
export async function connectCrowd(
  address: string,
  site: Site,
  count: number,
  next?: NextTransaction
): Promise<User[]> {
  const url = `ws://${address}/websocket`
  const senders = new Map<string, { user: User; transaction: Transaction; inputs: number }>()
  const readBlock = async (height: string): Promise<void> => {
    const { block } = await query<{ block: { data: { txs: string[] | null } } }>(address, `block?height=${height}`)
    const answers = new Map<User | undefined, number>()
    for (const tx of block.data.txs ?? []) {
      const { user, transaction, inputs = 0 } = senders.get(tx) ?? {}
      senders.delete(tx)
      transaction?.onExecuted?.()
      answers.set(user, (answers.get(user) ?? 0) + inputs)
    }
    for (const [user, answered] of answers) user?.onAnswers(answered)
  }
  let reading = Promise.resolve()
  const subscriber = await openSocket(url, site, (data) => {
    const event = resultOf<{ data?: { value: { header: { height: string } } } }>(JSON.parse(data.toString())).data
    // An empty block may follow the last answer, and the network may be gone before that block is read.
    if (event === undefined || senders.size === 0) return
    reading = reading.then(() => (senders.size > 0 ? readBlock(event.value.header.height) : undefined)).catch(site.fail)
  })
  subscriber.send(call('subscribe', { query: "tm.event='NewBlockHeader'" }))
  await once(subscriber, 'message')
  let present = count
  const sockets = await connectInTurn(Math.min(count, SOCKETS_MAX), () =>
    openSocket(url, site, (data) => {
      if (!data.includes('"code":0,')) throw new Error(`input refused: ${data}`)
    })
  )
  return Array.from({ length: count }, (_, index) => {
    let inputs = 0
    const flush = (): void => {
      const transaction = (next ?? nextKeyAndValue)(index, inputs)
      const tx = toBase64(transaction.bytes)
      senders.set(tx, { user, transaction, inputs })
      inputs = 0
      sockets[index % sockets.length]?.send(call('broadcast_tx_sync', { tx }))
    }
    const user: User = {
      send: () => {
        inputs++
        if (next === undefined) flush()
        else if (inputs === 1) queueMicrotask(flush)
      },
      onAnswers: () => {},
      close: () => {
        if (--present === 0) for (const socket of [subscriber, ...sockets]) socket.close()
      }
    }
    return user
  })
}
