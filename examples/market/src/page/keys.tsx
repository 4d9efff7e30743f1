import { formerStoredKeys, fromRecoveryPhrase, type KeyPair, storeKey, toRecoveryPhrase } from 'hp-p2p/client'
import { useState } from 'preact/hooks'
import { type Device, LIMITS } from '../types.ts'
import { messageOf, OrderForm, type Send } from './forms.tsx'

/** The key that was there is not lost: `formerStoredKeys` returns it from now on. */
function switchTo(keyPair: KeyPair): void {
  storeKey(keyPair)
  location.reload()
}

export function YourKey({ keyPair }: { keyPair: KeyPair }) {
  const [isShown, setShown] = useState(false)
  const [problem, setProblem] = useState('')
  const restore = (event: SubmitEvent) => {
    event.preventDefault()
    try {
      switchTo(fromRecoveryPhrase(String(new FormData(event.target as HTMLFormElement).get('phrase'))))
    } catch (error) {
      setProblem(messageOf(error))
    }
  }
  return (
    <section class="card keys" aria-label="Your key">
      <h2>Your key</h2>
      <p class="quiet">Write its 24 words down, and keep them secret. They restore the key in any browser.</p>
      <button type="button" class="plain" onClick={() => setShown(!isShown)}>
        {isShown ? 'Hide' : 'Show'} the recovery phrase
      </button>
      {isShown && <code translate={false}>{toRecoveryPhrase(keyPair)}</code>}
      {/* A spelling checker may send the words to a server. */}
      <form aria-label="Restore" onSubmit={restore} autocomplete="off" spellcheck={false}>
        <label>
          Recovery phrase <textarea name="phrase" autocapitalize="none" required />
        </label>
        <button type="submit">Restore</button>
        {problem !== '' && <p role="alert">{problem}</p>}
      </form>
      {formerStoredKeys().map((former) => (
        <button key={former.publicKey} type="button" class="plain" onClick={() => switchTo(former)}>
          Switch back to {former.publicKey.slice(0, 8)}
        </button>
      ))}
    </section>
  )
}

/** What a device without an account shows. */
export function LinkDevice({ publicKey, send }: { publicKey: string; send: Send }) {
  return (
    <section class="card keys">
      <h2>Have an account already?</h2>
      <p class="quiet">Add this public key on your other device. Then give your account's name here.</p>
      <output aria-label="This device's key">{publicKey}</output>
      <OrderForm name="Link" action="Link" send={send} orderOf={(field) => ({ do: 'link', name: field('name') })}>
        <label>
          Account <input name="name" maxLength={LIMITS.name} required />
        </label>
      </OrderForm>
    </section>
  )
}

export function DeviceList({ devices, publicKey, send }: { devices: Device[]; publicKey: string; send: Send }) {
  return (
    <section class="card keys" aria-label="Devices">
      <h2>Devices</h2>
      <ol class="rows">
        {devices.map(({ key, label, isLinked }) => (
          <li key={key}>
            <span>
              <bdi>{label}</bdi>
              <small class="quiet">
                {key.slice(0, 8)} {key === publicKey && '(this one)'} {!isLinked && '(not linked yet)'}
              </small>
            </span>
            {key !== publicKey && (
              <OrderForm name="Revoke" action="Revoke" send={send} orderOf={() => ({ do: 'revoke', key })} />
            )}
          </li>
        ))}
      </ol>
      <OrderForm
        name="Add a device"
        action="Add"
        send={send}
        orderOf={(field) => ({ do: 'invite', key: field('key'), label: field('label') })}
      >
        <label class="whole">
          Public key of your new device <input name="key" required />
        </label>
        <label>
          Public label <input name="label" maxLength={LIMITS.name} required />
        </label>
      </OrderForm>
    </section>
  )
}
