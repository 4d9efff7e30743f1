/** Attaches, opens and shares a sealed file. src/sealed.ts is the contract's side. */
import { seal, share, unseal } from 'hp-p2p/seal'
import type { Sealed } from '../src/sealed.ts'
import { inquire, upload } from './actions.ts'
import { keyPair } from './network.ts'
import { Download, Form, type OnProgress, save } from './parts.tsx'

interface SealedFileProps {
  /** What members call the file, such as 'Terms'. */
  label: string
  /** The name under which it is saved. Its ending is also the type that members can attach. */
  name: string
  file: ReturnType<Sealed['describe']>
  canAttach: boolean
  /** Your calls of `sealedFile`: two requests, and the messages of the upload and of the read. */
  calls: {
    readers(): Promise<ReturnType<Sealed['readers']>>
    share(input: Parameters<Sealed['share']>[1]): Promise<unknown>
    attach: string
    download: string
  }
}

export function SealedFile({ label, name, file, canAttach, calls }: SealedFileProps) {
  const { version = 0, shares = [], waiting = [], withoutReader = [], hasReader } = file ?? {}
  const isReader = file !== undefined && !waiting.some(({ key }) => key === keyPair.publicKey)
  const names = waiting.map(({ name, organization }) => `${name} (${organization})`).join(', ')
  const noun = label.toLowerCase()

  async function askReaders() {
    const readers = await inquire(calls.readers)
    if (readers.version !== version) throw new Error('The file has changed meanwhile. Look at it again.')
    return readers
  }

  async function attach(plain: File, onProgress: OnProgress): Promise<void> {
    if (plain.size === 0) throw new Error('This file is empty.')
    const { keys, subject } = await askReaders()
    await upload(await seal(plain, keys, { subject }), calls.attach, onProgress)
  }

  async function shareWithWaiting(sealed: File): Promise<void> {
    // Every node stores even a refused share, so it is only for keys that the member has seen, and that still count.
    const { keys: current, subject } = await askReaders()
    const keys = waiting.map(({ key }) => key).filter((key) => current.includes(key))
    if (keys.length === 0) throw new Error('The readers have changed meanwhile. Try again.')
    await calls.share({ version, keys, share: await share(sealed, keyPair, keys, { subject, shares }) })
  }

  return (
    <>
      {withoutReader.length > 0 && (
        <p className="warning">{`Nobody at ${withoutReader.join(' or ')} can open the ${noun}${hasReader ? ' yet' : ''}.`}</p>
      )}
      {hasReader && waiting.length > 0 && (
        <p>
          {names} cannot open the {noun} yet.{!isReader && ' Ask somebody who can to click Share.'}
        </p>
      )}
      <div className="actions">
        {isReader && (
          <Download
            button={`Open ${noun}`}
            action={`Open ${name}`}
            read={calls.download}
            onFile={async (sealed) => save(name, await unseal(sealed, keyPair, { shares }))}
          />
        )}
        {isReader && waiting.length > 0 && (
          <Download
            button="Share"
            action={`Share ${name}`}
            ask={`${names} can then open the ${noun}. This cannot be undone.`}
            read={calls.download}
            onFile={shareWithWaiting}
          />
        )}
        {version > 1 && <small>Version {version}</small>}
      </div>
      {canAttach && (
        <Form
          quiet
          button={file ? 'Replace' : 'Attach'}
          action={(fields) => (file ? `Replace the ${noun} with "${fields.file}"` : `Attach "${fields.file}"`)}
          ask={file && `This deletes version ${version} of the ${noun}.`}
          run={(_, data, onProgress) => attach(data.get('file') as File, onProgress)}
        >
          <label>
            {label} <input name="file" type="file" accept={/\.\w+$/.exec(name)?.[0]} required />
          </label>
        </Form>
      )}
    </>
  )
}
