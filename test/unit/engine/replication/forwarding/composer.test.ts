import { describe, expect, it } from 'vitest'
import { PendingInputs } from '../../../../../src/engine/mempool/pending-inputs.ts'
import { ForwardBook } from '../../../../../src/engine/replication/driver/forward-book.ts'
import { UserProofs } from '../../../../../src/engine/replication/driver/user-proofs.ts'
import { Composer } from '../../../../../src/engine/replication/forwarding/composer.ts'
import { ForwardInbox } from '../../../../../src/engine/replication/forwarding/inbox.ts'
import { log, makeSigner, makeTip, NETWORK, signInputs, TestUser, textsOf } from './helpers.ts'

const validator = makeSigner().publicKey
const observer = makeSigner()

async function makeComposer(own: string, forwarded: string, inputBytes: number): Promise<() => string> {
  const pending = new PendingInputs()
  const inbox = new ForwardInbox({
    book: new ForwardBook(NETWORK, new UserProofs(NETWORK)),
    log,
    proposes: () => true,
    tip: () => makeTip(10),
    knownFrom: 0,
    inputBytes: () => inputBytes,
    fetch: () => Promise.reject(new Error('gone')),
    sourceOf: (observer) => observer,
    onInputs: () => {},
    onBadForward: () => {}
  })
  new TestUser(validator).send(pending, own)
  const forward = signInputs(observer, new TestUser(observer.publicKey), [forwarded])
  expect(await inbox.receive(observer.publicKey, { forward })).toMatchObject({ verdict: 'taken' })
  const composer = new Composer()
  return () => {
    const { inputs, forwards = [] } = composer.compose(11, { pending, inbox, users: [], inputBytes, listeners: 100 })
    return [...inputs.map(({ content }) => Buffer.from(content).toString()), ...textsOf(forwards)].join(' ')
  }
}

describe('a proposal', () => {
  it('has own and forwarded inputs when there is room for both', async () => {
    const compose = await makeComposer('own', 'forwarded', 12)
    expect([compose(), compose()]).toEqual(['own forwarded', 'own forwarded'])
  })

  it('has one and then the other when there is not', async () => {
    const compose = await makeComposer('own', 'forwarded', 11)
    expect([compose(), compose(), compose()]).toEqual(['own', 'forwarded', 'own'])
  })
})
