import { describe, expect, it } from 'vitest'
import { type ClientOptions, HotPocketClient, type SubscribeOptions, webKeyTools } from '../../../src/client/node.js'
import { waitUntil } from '../../helpers/wait.js'
import { connect, PaperNodes } from './paper-nodes.js'

const until = (condition: () => boolean) => waitUntil('the client', condition, { everyMs: 1 })

describe('send', () => {
  it('is signed where the network takes nothing else, also before the node has said so', async () => {
    const nodes = new PaperNodes()
    const client = await connect([await nodes.start(nodes.run, { signedOnly: true })])
    const outputs: unknown[] = []
    client.on('output', ({ text }) => outputs.push(text))
    client.send('early')
    await client.request('between')
    client.send('late')
    await client.request('last')
    expect(nodes.executed.flat().filter((text) => text !== 'between')).toEqual(['early', 'late', 'last'])
    await until(() => outputs.length === 2)
    expect(outputs).toEqual(['early', 'late'])
  })

  it.each([
    ['where the network takes it', false, {}],
    ['with sign: false', true, { sign: false }]
  ])('stays unsigned %s', async (_, signedOnly, options) => {
    const nodes = new PaperNodes()
    const client = await connect([await nodes.start(nodes.run, { signedOnly })], options)
    client.send('early')
    await client.requestRaw('between')
    client.send('late')
    await client.requestRaw('last')
    expect(nodes.executed.flat()).toEqual(['between', 'last'])
  })

  it('names a refused input by its number', async () => {
    const nodes = new PaperNodes()
    const client = await connect([await nodes.start(nodes.run, { signedOnly: true, inputBytes: 500 })])
    await client.request('first')
    const refused: unknown[] = []
    client.on('notice', ({ notice, input }) => notice === 'input_refused' && refused.push(input))
    client.send('small')
    const number = client.send('x'.repeat(1000))
    await until(() => refused.length > 0)
    expect(refused).toEqual([number])
  })
})

describe('a slip that would pass silently', () => {
  it.each([
    [{ key: {} }, 'use "keyPair"'],
    [{ keyPair: 'user.key' }, 'loadOrCreateKeyFile'],
    [{ networkId: 'ab'.repeat(32) }, 'use "network"'],
    [{ keyPair: webKeyTools.createKeyPair() }, 'await']
  ])('in the options %o is named', async (options, words) => {
    const { url } = await new PaperNodes().start()
    await expect(HotPocketClient.connect(url, options as ClientOptions)).rejects.toThrow(words)
  })

  it('of a callback to subscribe is named', async () => {
    const client = await connect([await new PaperNodes().start()])
    await expect(client.subscribe('*', (() => {}) as SubscribeOptions)).rejects.toThrow('for await')
  })
})
