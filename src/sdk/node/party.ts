import type { Socket } from 'node:net'
import { limits, type PartyLine, Refusal } from './api.js'
import { fs, loadBuiltin } from './builtins.js'
import { parseJson, toJson } from './json.js'

export interface FdList {
  lcl: string
  time: string
  unl: string[]
  pubkey: string
  npl?: [number, number]
  user: Record<string, [number, number]>
  readonly?: boolean
}

export class Party implements PartyLine {
  /** Unread messages by topic. A topic is the number of a request and of a round within it. */
  readonly #inbox = new Map<string, { node: string; json: string }[]>()
  readonly #wakers = new Set<() => void>()
  #unparsed = Buffer.alloc(0)
  #used = { messages: 0, bytes: 0, waitMs: 0 }
  #countedUntilMs = 0
  #request = 0
  #round = 0
  socket: Socket | undefined

  constructor(private readonly list: FdList) {}

  nextRequest(): void {
    this.#request++
    this.#round = 0
  }

  send(value: unknown): void {
    this.#say(`${this.#request}.0`, value)
  }

  async receive<Value>(timeoutMs = 5000): Promise<{ node: string; value: Value } | null> {
    const message = await this.#next(`${this.#request}.0`, performance.now() + timeoutMs)
    return message === undefined ? null : { node: message.node, value: JSON.parse(message.json) }
  }

  async everybody<Value>(value: Value, timeoutMs = 5000): Promise<Record<string, Value>> {
    const said = await this.#exchange(value, timeoutMs, () => false)
    if (said.size < this.list.unl.length) throw new Refusal('not every validator answered in time')
    return Object.fromEntries([...said.keys()].sort().map((node) => [node, JSON.parse(said.get(node) as string)]))
  }

  async quorum<Value>(value: Value, timeoutMs = 5000): Promise<Value> {
    const winnerOf = (said: string[]) =>
      said.find((json) => 3 * said.filter((other) => other === json).length > 2 * this.list.unl.length)
    const said = await this.#exchange(value, timeoutMs, (values) => winnerOf(values) !== undefined)
    const winner = winnerOf([...said.values()])
    if (winner === undefined) throw new Refusal('no quorum of validators said the same')
    return JSON.parse(winner)
  }

  async #exchange(value: unknown, timeoutMs: number, isEnough: (said: string[]) => boolean) {
    const topic = `${this.#request}.${++this.#round}`
    const endMs = performance.now() + timeoutMs
    const said = new Map<string, string>()
    this.#say(topic, value)
    while (said.size < this.list.unl.length && !isEnough([...said.values()])) {
      const message = await this.#next(topic, endMs)
      if (message === undefined) break
      if (!said.has(message.node)) said.set(message.node, message.json)
    }
    return said
  }

  get #fds(): [number, number] {
    if (this.list.readonly || this.list.npl === undefined) throw new Refusal('a read has no party line')
    return this.list.npl
  }

  #say(topic: string, value: unknown): void {
    const message = Buffer.from(`${topic} ${toJson(value)}`)
    const room = Math.min(limits.partyMessageBytes, limits.partyBytes - this.#used.bytes)
    if (message.length > room || this.#used.messages >= limits.partyMessages)
      throw new Refusal('too much for the party line')
    fs.writeSync(this.#fds[1], message)
    this.#used.messages++
    this.#used.bytes += message.length
  }

  async #next(topic: string, endMs: number) {
    this.socket ??= new (loadBuiltin('node:net').Socket)({ fd: this.#fds[0], writable: false })
      .on('data', (chunk) => this.#take(chunk))
      .on('error', () => {})
    for (;;) {
      const message = this.#inbox.get(topic)?.shift()
      const startMs = performance.now()
      const leftMs = Math.min(endMs - startMs, limits.partyWaitMs - this.#used.waitMs)
      if (message !== undefined || !(leftMs > 0)) return message
      let timer: NodeJS.Timeout | undefined
      await new Promise<void>((wake) => {
        timer = setTimeout(wake, leftMs)
        this.#wakers.add(wake)
      })
      clearTimeout(timer)
      // Waits that overlap count once.
      const nowMs = performance.now()
      this.#used.waitMs += nowMs - Math.max(startMs, this.#countedUntilMs)
      this.#countedUntilMs = nowMs
    }
  }

  #take(chunk: Buffer): void {
    this.#unparsed = Buffer.concat([this.#unparsed, chunk])
    for (;;) {
      const [head, length, node = ''] =
        /^Length: (\d+)\nPubkey: (\w+)\n\n/.exec(this.#unparsed.toString('latin1', 0, 128)) ?? []
      if (head === undefined || this.#unparsed.length < head.length + Number(length)) break
      const text = this.#unparsed.toString('utf8', head.length, head.length + Number(length))
      this.#unparsed = this.#unparsed.subarray(head.length + Number(length))
      const [, topic = '', json = ''] = /^(\S+) (.*)$/s.exec(text) ?? []
      // An observer hears itself too, and a faulty validator may send anything.
      if (!this.list.unl.includes(node) || parseJson(json) === undefined) continue
      if (!this.#inbox.has(topic)) this.#inbox.set(topic, [])
      this.#inbox.get(topic)?.push({ node, json })
    }
    for (const wake of this.#wakers) wake()
    this.#wakers.clear()
  }
}
