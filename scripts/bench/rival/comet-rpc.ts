import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { json } from 'node:stream/consumers'
import { nextInput, openSocket, type Site, type User } from './cluster.js'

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
const nextTransaction = (): string => Buffer.from(nextInput()).toString('base64')

/** A lone user is answered soonest by `broadcast_tx_commit`. */
export async function connectUser(address: string, site: Site): Promise<User> {
  const status = await query<{ sync_info: { catching_up: boolean } }>(address, 'status')
  if (status.sync_info.catching_up) throw new Error('the node is catching up')
  const socket = await openSocket(`ws://${address}/websocket`, site, (data) => {
    const result = resultOf<{ height: string; tx_result: { code: number } }>(JSON.parse(data.toString()))
    if (result.tx_result.code !== 0 || result.height === '0') throw new Error(`input refused: ${data}`)
    user.onAnswers(1)
  })
  const user: User = {
    send: () => socket.send(call('broadcast_tx_commit', { tx: nextTransaction() })),
    onAnswers: () => {},
    close: () => socket.close()
  }
  return user
}

/** Stores one key, and asks for it again and again. */
export async function connectReader(address: string, site: Site): Promise<User> {
  const input = nextInput()
  const [key = '', value = ''] = input.split('=')
  await query(address, `broadcast_tx_commit?tx=0x${Buffer.from(input).toString('hex')}`)
  const [question, expected] = [{ data: Buffer.from(key).toString('hex') }, Buffer.from(value).toString('base64')]
  const socket = await openSocket(`ws://${address}/websocket`, site, (data) => {
    const { response } = resultOf<{ response: { value: string | null } }>(JSON.parse(data.toString()))
    if (response.value !== expected) throw new Error(`wrong answer: ${data}`)
    user.onAnswers(1)
  })
  const user: User = {
    send: () => socket.send(call('abci_query', question)),
    onAnswers: () => {},
    close: () => socket.close()
  }
  return user
}

/** A crowd costs the node least when one subscriber reads each executed block for all users. */
export async function connectCrowd(address: string, site: Site, count: number): Promise<User[]> {
  const url = `ws://${address}/websocket`
  const senders = new Map<string, User>()
  const readBlock = async (height: string): Promise<void> => {
    const { block } = await query<{ block: { data: { txs: string[] | null } } }>(address, `block?height=${height}`)
    const answers = new Map<User | undefined, number>()
    for (const tx of block.data.txs ?? []) {
      const user = senders.get(tx)
      senders.delete(tx)
      answers.set(user, (answers.get(user) ?? 0) + 1)
    }
    for (const [user, answered] of answers) user?.onAnswers(answered)
  }
  let reading = Promise.resolve()
  const subscriber = await openSocket(url, site, (data) => {
    const event = resultOf<{ data?: { value: { header: { height: string } } } }>(JSON.parse(data.toString())).data
    if (event !== undefined) reading = reading.then(() => readBlock(event.value.header.height)).catch(site.fail)
  })
  subscriber.send(call('subscribe', { query: "tm.event='NewBlockHeader'" }))
  await once(subscriber, 'message')
  const connect = async (): Promise<User> => {
    const socket = await openSocket(url, site, (data) => {
      if (!data.includes('"code":0,')) throw new Error(`input refused: ${data}`)
    })
    const user: User = {
      send: () => {
        const tx = nextTransaction()
        senders.set(tx, user)
        socket.send(call('broadcast_tx_sync', { tx }))
      },
      onAnswers: () => {},
      close: () => socket.close()
    }
    return user
  }
  return Promise.all(Array.from({ length: count }, connect))
}
