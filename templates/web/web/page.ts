import { useState } from 'react'
import type { Member } from '../src/members.ts'

/** What each page gets: the member who is signed in, and the names of all organizations. */
export interface PageProps {
  me: Member
  organizations: string[]
  /** The row that the address names, such as '7' for `#Orders/7`. */
  rowId?: string
}

/** The address of a page, or of one of its rows. */
export const hashOf = (...path: [page: string] | [page: string, rowId: string | number]) =>
  `#${path.map(encodeURIComponent).join('/')}`

/** Like `useState`, but the text returns with the Back button, or after a reload. Use it for a search or a filter. */
export function useKeptText(name: string): [text: string, setText: (text: string) => void] {
  const [text, setText] = useState<string>(history.state?.[name] ?? '')
  function keep(next: string): void {
    setText(next)
    history.replaceState({ ...history.state, [name]: next }, '')
  }
  return [text, keep]
}

export function parseHash(hash: string): string[] {
  try {
    return hash.slice(1).split('/').filter(Boolean).map(decodeURIComponent)
  } catch {
    return []
  }
}
