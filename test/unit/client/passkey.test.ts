/** What Chromium's virtual authenticator cannot show. test/long/guides/web-deployment.test.ts runs the real browser. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/keys.ts'
import { fromPasskey } from '../../../src/client/node.ts'

const SEED = Uint8Array.from({ length: 32 }, (_, at) => at)
const { publicKey } = createKeyPair(SEED)

const credential = (prf?: object) => ({ id: 'id', rawId: Uint8Array.of(7), getClientExtensionResults: () => ({ prf }) })
const giving = (first: unknown) => credential({ results: { first } })

function stubBrowser(created: unknown, got: unknown) {
  const reply = (value: unknown) =>
    vi.fn(async (_: { publicKey: PublicKeyCredentialCreationOptions }) =>
      value instanceof Error ? Promise.reject(value) : value
    )
  const browser = { create: reply(created), get: reply(got), signalUnknownCredential: vi.fn(async () => {}) }
  vi.stubGlobal('navigator', { credentials: browser })
  vi.stubGlobal('PublicKeyCredential', browser)
  vi.stubGlobal('location', { hostname: 'north.app.example' })
  onTestFinished(() => void vi.unstubAllGlobals())
  return browser
}

describe('fromPasskey', () => {
  it('asks as every release must, and takes the output as the seed in any form', async () => {
    for (const output of [SEED.buffer, Uint8Array.of(9, ...SEED).subarray(1), [...SEED]]) {
      const { get } = stubBrowser(null, giving(output))
      const key = await fromPasskey()
      expect([key.publicKey, [...key.secretKey]]).toEqual([publicKey, [...createKeyPair(SEED).secretKey]])
      expect(get.mock.calls[0]?.[0].publicKey).toMatchObject({
        rpId: 'north.app.example',
        userVerification: 'required',
        extensions: { prf: { eval: { first: new TextEncoder().encode('hp-p2p/passkey/1') } } }
      })
    }
  })

  it('signs in with a new passkey that gives no output when it is made', async () => {
    const { get } = stubBrowser(credential({ enabled: true }), giving(SEED))
    expect(await fromPasskey({ create: 'Ann', domain: 'app.example' })).toMatchObject({ publicKey })
    expect(get.mock.calls[0]?.[0].publicKey).toMatchObject({
      rpId: 'app.example',
      allowCredentials: [{ id: Uint8Array.of(7) }]
    })
  })

  it.each([
    ['says nothing of PRF', credential()],
    ['denies PRF', credential({ enabled: false })],
    ['gives another output', giving(SEED.toReversed())]
  ])('takes the key from the sign-in, if the provider %s at creation', async (_, created) => {
    stubBrowser(created, giving(SEED))
    expect(await fromPasskey({ create: 'Ann' })).toMatchObject({ publicKey })
  })

  it('refuses a passkey that gives an output only at creation', async () => {
    const browser = stubBrowser(giving(SEED), credential({}))
    await expect(fromPasskey({ create: 'Ann' })).rejects.toMatchObject({ code: 'unsupported' })
    expect(browser.signalUnknownCredential).toHaveBeenCalledOnce()
  })

  it('repeats a declined first sign-in once, before it makes another passkey', async () => {
    const { create, get, signalUnknownCredential } = stubBrowser(giving(SEED), new DOMException('', 'NotAllowedError'))
    for (const made of [1, 1, 2]) {
      await expect(fromPasskey({ create: 'Ann' })).rejects.toMatchObject({ code: 'aborted' })
      expect(create).toHaveBeenCalledTimes(made)
    }
    get.mockResolvedValue(giving(SEED))
    expect(await fromPasskey({ create: 'Ann' })).toMatchObject({ publicKey })
    expect(create).toHaveBeenCalledTimes(2)
    expect(signalUnknownCredential).not.toHaveBeenCalled()
  })

  it('never replaces a passkey of the same name', async () => {
    const { create } = stubBrowser(giving(SEED), giving(SEED))
    for (const _ of [1, 2]) await fromPasskey({ create: 'Ann' })
    const [first, second] = create.mock.calls.map(([options]) => options.publicKey.user.id)
    expect(first).not.toEqual(second)
  })

  it('makes no key of a missing or short output, and withdraws a useless passkey', async () => {
    const browser = stubBrowser(credential({ enabled: false }), giving(new ArrayBuffer(0)))
    await expect(fromPasskey({ create: 'Ann' })).rejects.toMatchObject({ code: 'unsupported' })
    expect(browser.signalUnknownCredential).toHaveBeenCalledWith({ rpId: 'north.app.example', credentialId: 'id' })
    await expect(fromPasskey()).rejects.toMatchObject({ code: 'unsupported' })
  })

  it('tells a closed dialog from a wrong domain and from a missing browser', async () => {
    await expect(fromPasskey()).rejects.toMatchObject({ code: 'unsupported' })
    stubBrowser(new DOMException('', 'NotAllowedError'), new DOMException('', 'SecurityError'))
    await expect(fromPasskey({ create: 'Ann' })).rejects.toMatchObject({ code: 'aborted' })
    await expect(fromPasskey({ domain: 'other.example' })).rejects.toThrow('cannot use the passkeys of other.example')
  })
})
