/**
 * Derives a user's key from a passkey, with WebAuthn's PRF extension. See protocols/passkeys.md.
 *
 * Nobody verifies the passkey's own signature: it serves only as a secret that its manager backs up and syncs. So
 * `PRF_INPUT` and the demand for user verification must never change, or every user would get another key.
 */
import { getPublicKeyAsync } from '@noble/ed25519'
import { bytesToHex, concatBytes, randomBytes, utf8ToBytes } from '@noble/hashes/utils.js'
import { HotPocketClientError } from './errors.ts'
import type { KeyPair } from './keys.ts'

const PRF_INPUT = 'hp-p2p/passkey/1'
const SEED_BYTES = 32
/** EdDSA, ES256 and RS256, by their numbers in COSE. Every authenticator has one of them. */
const ALGORITHMS = [-8, -7, -257]

/** The options of `fromPasskey`. */
export interface PasskeyOptions {
  /**
   * Makes a new passkey, which the user's device lists under this name, and signs in with it. The device thus asks twice.
   * Without this option, the user picks an existing passkey.
   */
  create?: string | undefined
  /**
   * The domain that the passkey belongs to: the page's host name, which is the default, or a parent of it. Every page
   * in that domain can ask the user for the key.
   */
  domain?: string | undefined
  /** Closes the browser's dialog when it is aborted. */
  signal?: AbortSignal | undefined
}

/**
 * Asks the user for a passkey, and returns the key that follows from it. Most providers give the same key on every device.
 * Call it after a click. Fails with `aborted` if the user declines, and with `unsupported` if the browser or the passkey
 * cannot give a key. The messages are meant for the user.
 */
export async function fromPasskey(options: PasskeyOptions = {}): Promise<KeyPair> {
  if (typeof PublicKeyCredential === 'undefined') {
    throw unsupported('This browser offers no passkeys here. They need a page on https:// or on localhost.')
  }
  const { create, domain = location.hostname, signal } = options
  const ceremony = { domain, signal: signal === undefined ? {} : { signal } }
  try {
    const seed = create === undefined ? await askPasskey(ceremony, []) : await createPasskey(ceremony, create)
    const publicKey = await getPublicKeyAsync(seed)
    return { publicKey: bytesToHex(publicKey), secretKey: concatBytes(seed, publicKey) }
  } catch (error) {
    throw explain(error, domain, signal)
  }
}

interface Ceremony {
  domain: string
  signal: { signal?: AbortSignal }
}

const random = () => new Uint8Array(randomBytes(32))
const prf = () => ({ prf: { eval: { first: new Uint8Array(utf8ToBytes(PRF_INPUT)) } } })
const unsupported = (message: string, cause?: unknown) => new HotPocketClientError('unsupported', message, { cause })
const noPrf = () =>
  unsupported("This browser or passkey cannot keep a key: it lacks WebAuthn's PRF extension. Try another one.")

/** A new passkey whose sign-in was declined. A browser may want another click for that, so the next call resumes here. */
let unconfirmed: { domain: string; name: string; made: PublicKeyCredential } | null = null

/**
 * What a provider says when it makes a passkey proves nothing: some give an output only then, and some only later. So the
 * key always comes from a sign-in, which is how the user must get it back.
 */
async function createPasskey(ceremony: Ceremony, name: string): Promise<Uint8Array> {
  const { domain } = ceremony
  const earlier = unconfirmed
  unconfirmed = null
  const isResumed = earlier?.domain === domain && earlier.name === name
  const made = isResumed ? earlier.made : await register(ceremony, name)
  // These lead the browser straight to the device that has the passkey.
  const response = made.response as Partial<AuthenticatorAttestationResponse> | undefined
  const transports = (response?.getTransports?.() ?? []) as AuthenticatorTransport[]
  try {
    return await askPasskey(ceremony, [{ type: 'public-key', id: made.rawId, transports }])
  } catch (error) {
    if (Object(error).name === 'NotAllowedError' && !isResumed) {
      unconfirmed = { domain, name, made }
      const why = 'Your new passkey must sign in once, to show that it works. Please try again.'
      throw new HotPocketClientError('aborted', why, { cause: error })
    }
    // Newer browsers then remove the useless passkey, which would otherwise be offered at each sign-in. One that has
    // waited for a second call is left alone, because it may have given its key to a sign-in meanwhile.
    const browser = PublicKeyCredential as { signalUnknownCredential?(which: object): Promise<void> }
    if (!isResumed) browser.signalUnknownCredential?.({ rpId: domain, credentialId: made.id }).catch(() => {})
    throw error
  }
}

async function register({ domain, signal }: Ceremony, name: string): Promise<PublicKeyCredential> {
  const publicKey: PublicKeyCredentialCreationOptions = {
    rp: { id: domain, name: domain },
    // A passkey with the id of an earlier one would replace it, and so destroy the earlier key.
    user: { id: random(), name, displayName: name },
    challenge: random(),
    pubKeyCredParams: ALGORITHMS.map((alg) => ({ type: 'public-key', alg })),
    authenticatorSelection: { residentKey: 'required', requireResidentKey: true, userVerification: 'required' },
    extensions: prf()
  }
  return (await navigator.credentials.create({ publicKey, ...signal })) as PublicKeyCredential
}

async function askPasskey({ domain, signal }: Ceremony, allowed: PublicKeyCredentialDescriptor[]): Promise<Uint8Array> {
  const publicKey: PublicKeyCredentialRequestOptions = {
    rpId: domain,
    challenge: random(),
    allowCredentials: allowed,
    // A security key has one secret for verified users, and another for the rest.
    userVerification: 'required',
    extensions: prf()
  }
  const seed = seedOf((await navigator.credentials.get({ publicKey, ...signal })) as PublicKeyCredential)
  if (seed === null) throw noPrf()
  return seed
}

function seedOf(credential: PublicKeyCredential): Uint8Array | null {
  const output = credential.getClientExtensionResults().prf?.results?.first
  if (output === undefined) return null
  // The constructor also takes the plain array that a password manager's extension may give in place of a buffer.
  const seed = ArrayBuffer.isView(output)
    ? new Uint8Array(output.buffer, output.byteOffset, output.byteLength)
    : new Uint8Array(output)
  return seed.length === SEED_BYTES ? seed : null
}

function explain(cause: unknown, domain: string, signal: AbortSignal | undefined): HotPocketClientError {
  if (cause instanceof HotPocketClientError) return cause
  const { name, message } = Object(cause) as Partial<Error>
  // Browsers do not tell a page whether the user has declined or has no passkey.
  if (signal?.aborted || name === 'NotAllowedError' || name === 'AbortError') {
    const why = 'No passkey was used: the dialog was closed, or this device has no suitable one.'
    return new HotPocketClientError('aborted', why, { cause })
  }
  if (name !== 'SecurityError') return unsupported(`The passkey has failed: ${message}`, cause)
  const rule = 'Open the page by a name in that domain, and not by an IP address.'
  return unsupported(`A page at ${location.hostname} cannot use the passkeys of ${domain}. ${rule}`, cause)
}
