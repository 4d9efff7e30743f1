/** The parts that most pages need: a form that shows its errors, the user's key, and a download. */
import { formerStoredKeys, fromRecoveryPhrase, type KeyPair, storeKey, toRecoveryPhrase } from 'hp-p2p/client'
import { type ReactNode, useState } from 'react'
import { keyPair } from './network.js'

interface FormProps {
  button: string
  run: (fields: FormData) => unknown
  children?: ReactNode
}

/** The form is disabled while `run` works, so that it sends one request. After an error it keeps its fields. */
export function Form({ button, run, children }: FormProps) {
  const [isBusy, setBusy] = useState(false)
  const [problem, setProblem] = useState('')

  async function submit(form: HTMLFormElement): Promise<void> {
    const fields = new FormData(form)
    setBusy(true)
    setProblem('')
    try {
      await run(fields)
      form.reset()
    } catch (error) {
      setProblem((error as Error).message)
    }
    setBusy(false)
  }

  return (
    <form
      aria-label={button}
      onSubmit={(event) => {
        event.preventDefault()
        void submit(event.currentTarget)
      }}
    >
      <fieldset disabled={isBusy}>
        {children}
        {/* An answer can be faster than a double click, whose second half would then hit the next form in this place. */}
        <button type="submit" onClick={(event) => event.detail > 1 && event.preventDefault()}>
          {button}
        </button>
        {problem && <span role="alert">{problem}</span>}
      </fieldset>
    </form>
  )
}

function logIn(user: KeyPair): void {
  storeKey(user)
  location.reload()
}

/** Shows the user's public key, and moves the key to another device by its recovery phrase. */
export function Account() {
  return (
    <footer>
      <p>
        Your key: <code>{keyPair.publicKey}</code>
      </p>
      <details>
        <summary>Use another device</summary>
        <p>
          Keep these words secret, because whoever knows them can act as you: <code>{toRecoveryPhrase(keyPair)}</code>
        </p>
        <Form button="Log in" run={(fields) => logIn(fromRecoveryPhrase(String(fields.get('phrase'))))}>
          <label>
            Phrase <input name="phrase" autoComplete="off" spellCheck={false} required />
          </label>
        </Form>
        {formerStoredKeys().map((former) => (
          <Form key={former.publicKey} button={`Switch to ${former.publicKey.slice(0, 8)}`} run={() => logIn(former)} />
        ))}
      </details>
    </footer>
  )
}

/** Lets the browser save the data as a file. It never shows the data, so another user's file cannot run as this page. */
export function save(name: string, data: BlobPart): void {
  const link = document.createElement('a')
  link.href = URL.createObjectURL(new Blob([data], { type: 'application/octet-stream' }))
  link.download = name
  link.click()
  // Some browsers begin to read the address only after the click has returned.
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000)
}
