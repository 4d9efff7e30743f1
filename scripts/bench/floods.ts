/** Strangers at four addresses, who keep one node full of plain requests, or of questions for the validators to sign. */
import { setTimeout as delay } from 'node:timers/promises'
import { createKeyPair, type KeyPair, Signer, taggedHash } from '../../src/base/crypto/index.ts'
import { CONFIRM_CALL, QUESTION_AT, QUESTION_DOMAIN, readConsentBytes } from '../../src/base/model/confirmation.ts'
import { LINES } from '../../src/client/calls/line.ts'
import { HotPocketClient, wsOpener } from '../../src/client/node.ts'
import type { Attack } from '../../test/helpers/attack.ts'

const ADDRESSES = 4
const KEYS_PER_ADDRESS = 8
/** Together, these are more than a gateway works on at once. */
const CALLS_PER_KEY = 20
const REFUSED_MS = 100

/** Returns what one user does again and again. */
type Conduct = (client: HotPocketClient, keyPair: KeyPair, network: string) => () => Promise<unknown>

/** An attacker signs once, and checks no answer, so a question costs it almost nothing. */
const confirming =
  (head: object, message = ''): Conduct =>
  (client, keyPair, network) => {
    const question = Buffer.from(`${JSON.stringify({ user: keyPair.publicKey, after: 0, ...head })}\n${message}`)
    const body = Buffer.concat([Buffer.alloc(QUESTION_AT), question])
    body.set(new Signer(keyPair).sign(readConsentBytes(network, taggedHash(QUESTION_DOMAIN, question))), 1)
    return () =>
      new Promise((answer, refusal) => {
        const calls = LINES.get(client)?.calls
        if (calls) calls.open(CONFIRM_CALL, body, { answer, refusal, loss: refusal })
        else refusal(new Error('not connected'))
      })
  }

function flood(name: string, conduct: Conduct): Attack {
  return {
    name,
    on: 'users',
    start: async ({ host, pubport }) => {
      const { network } = (await (await fetch(`http://${host}:${pubport}/v1/info`)).json()) as { network: string }
      const end = new AbortController()
      let count = 0
      for (let user = 0; user < ADDRESSES * KEYS_PER_ADDRESS; user++) {
        const keyPair = createKeyPair()
        const openWebSocket = wsOpener({ localAddress: `127.0.2.${1 + (user % ADDRESSES)}` })
        const client = await HotPocketClient.connect(`ws://${host}:${pubport}`, { keyPair, openWebSocket })
        end.signal.addEventListener('abort', () => void client.close())
        const call = conduct(client, keyPair, network)
        const repeat = async (): Promise<void> => {
          while (!end.signal.aborted)
            await call().then(
              () => count++,
              () => delay(REFUSED_MS)
            )
        }
        for (let lane = 0; lane < CALLS_PER_KEY; lane++) void repeat()
      }
      return { count: () => count, stop: async () => end.abort() }
    }
  }
}

export const FLOODS = [
  flood('plain requests', (client) => () => client.request('get')),
  flood('verified reads', confirming({}, 'get\n')),
  flood('verified events', confirming({ topics: ['*'], cursor: '0' })),
  flood('slow verified reads', confirming({}, 'slow\n')),
  // They come last, because those that are in ledgers outlast their senders.
  flood('slow plain requests', (client) => () => client.request('slow'))
]
