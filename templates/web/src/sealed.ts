/**
 * The contract's side of a file that is sealed for the editors of some organizations. web/sealed.tsx is the page's side.
 *
 * The contract cannot see whom a file is sealed for. So it notes the keys that it has named to the uploader, and those
 * that readers have added since. Such a note grants nothing: only a reader can make a share that opens the file.
 */
import { type Ledger, Refusal, type Request } from 'hp-p2p/contract'
import * as v from 'valibot'
import { Key, membersWith } from './members.ts'

interface Stored {
  id: string
  /** This counts the uploads, so that an action can name the file that its member saw. */
  version: number
  keys: string[]
  shares: string[]
}

/** The input of a call that shares a file. Every page gets the shares, so one may be only as long as its keys require. */
export const Share = v.pipe(
  v.object({ version: v.number(), keys: v.pipe(v.array(Key), v.nonEmpty()), share: v.string() }),
  v.check(({ keys, share }) => share.length <= 300 + 140 * new Set(keys).size, 'this is not a share')
)

function requireAmong(keys: string[], people: { key: string }[]): void {
  const allowed = new Set(people.map(({ key }) => key))
  if (!keys.every((key) => allowed.has(key))) throw new Refusal('The readers have changed meanwhile. Try again.')
}

export type Sealed = ReturnType<typeof sealedFile>

/** `subject` says what the file belongs to, such as `order/7`. The caller checks who may use each function. */
export function sealedFile(ledger: Ledger, subject: string, organizations: string[]) {
  const { state, files } = ledger
  const entry = `sealed/${subject}`
  const stored = state.get<Stored>(entry)
  const version = stored?.version ?? 0
  // A node keeps a program's key, so its operator could open the file.
  const people = () =>
    membersWith(ledger, 'editor', organizations).flatMap(({ name, organization, key, isProgram }) =>
      key === null || isProgram ? [] : { name, organization, key }
    )
  const waiting = () => people().filter(({ key }) => !stored?.keys.includes(key))

  function requireVersion(seen: number): void {
    if (seen !== version) throw new Refusal('The file has changed meanwhile. Look at it again.')
  }

  return {
    /** Refuses unless this is the current version, which is 0 without a file. */
    requireVersion,

    /** For the row of a list, which must read again on the event `members`. */
    describe: () =>
      stored && {
        version,
        shares: stored.shares,
        waiting: waiting(),
        hasReader: waiting().length < people().length,
        withoutReader: organizations.filter(
          (name) => !people().some(({ organization, key }) => organization === name && stored.keys.includes(key))
        )
      },

    /** Whom to seal for. This must be a request, because a read could name a key that was just replaced. */
    readers(user: string) {
      const keys = people().map(({ key }) => key)
      state.set(`${entry}/named/${user}`, { keys, version })
      return { subject, keys, version }
    },

    /** Keeps the request's upload, and deletes the file that it replaces. */
    attach({ user, file }: Request): void {
      const named = state.get<Pick<Stored, 'keys' | 'version'>>(`${entry}/named/${user}`)
      if (!file || !named) throw new Refusal('Ask for the readers, and upload a file that is sealed for them.')
      requireVersion(named.version)
      requireAmong(named.keys, people())
      if (stored) files.delete(stored.id)
      state.delete(`${entry}/named/${user}`)
      state.set(entry, { id: file.id, version: version + 1, keys: named.keys, shares: [] } satisfies Stored)
    },

    share(user: string, { version, keys, share }: v.InferOutput<typeof Share>): void {
      if (!stored?.keys.includes(user)) throw new Refusal('Only somebody who can open the file can share it.')
      requireVersion(version)
      requireAmong(keys, waiting())
      state.delete(`${entry}/named/${user}`)
      state.set(entry, { ...stored, keys: [...new Set([...stored.keys, ...keys])], shares: [...stored.shares, share] })
    },

    download: () => files.get(stored?.id ?? '')
  }
}
