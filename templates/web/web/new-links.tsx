/**
 * Only this browser has a new link's secret, and the network may take long to accept the link. So the secret is stored
 * before the request leaves, and is shown once a member has the link: on any page, and also after a reload.
 */
import { useReducer, useState } from 'react'
import { makeLink } from '../src/links.ts'
import { useLive } from './live.ts'
import { Dialog, Form } from './parts.tsx'
import { KEY_NAME } from './stored-key.ts'

const entryOf = (link: string) => `${KEY_NAME}/link/${link}`

/** Returns the link's public key, for the contract. */
export async function keepNewLink(): Promise<string> {
  const { address, key } = await makeLink(location.origin)
  localStorage.setItem(entryOf(key), address)
  return key
}

function ShareLink({ address }: { address: string }) {
  const [isCopied, setCopied] = useState(false)
  return (
    <Form button="Copy" run={() => navigator.clipboard.writeText(address).then(() => setCopied(true))}>
      <p>Send this link privately, because whoever opens it first gets the account. You cannot see it again.</p>
      <input aria-label="Link" value={address} readOnly onFocus={(event) => event.target.select()} />
      <small role="status">{isCopied ? 'Copied.' : 'It works once, within seven days.'}</small>
    </Form>
  )
}

export function NewLinks() {
  const { value: members = [] } = useLive('members', undefined, { topics: ['members'] })
  const [, render] = useReducer((count: number) => count + 1, 0)
  for (const { name, link } of members) {
    const address = link && localStorage.getItem(entryOf(link.key))
    if (!address) continue
    const forget = () => {
      localStorage.removeItem(entryOf(link.key))
      render()
    }
    return (
      <Dialog key={link.key} title={`Link for ${name}`} onClose={forget}>
        <ShareLink address={address} />
      </Dialog>
    )
  }
  return null
}
