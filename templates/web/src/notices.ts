/** An example of an application's own calls: editors post notices, which all members read. */
import { type Ledger, Refusal } from 'hp-p2p/contract'
import * as v from 'valibot'
import { call, text } from './calls.ts'
import { announce, Paging } from './lists.ts'
import { authorize, memberById, membersWith } from './members.ts'

interface Notice {
  id: number
  title: string
  body: string
  author: string
  organization: string
  time: number
}

/** Keys are sorted as text, so this puts the newest notice first. */
const keyOf = (id: number) => `notice/${Number.MAX_SAFE_INTEGER - id}`
const rowOf = (ledger: Ledger, notice: Notice) => ({ ...notice, name: memberById(ledger, notice.author)?.name ?? null })

export const noticeCalls = {
  // The state has one order and no filter. For a table of `ledger.db`, `selectPage` gives both.
  notices: call(Paging, ({ after, limit }, ledger, { user }) => {
    authorize(ledger, user, 'viewer')
    const from = after && keyOf(Number(after.id) - 1)
    const { entries } = ledger.state.range<Notice>({ prefix: 'notice/', from, limit })
    return entries.map(([, notice]) => rowOf(ledger, notice))
  }),

  post: call(v.object({ title: text(200), body: text(10_000) }), ({ title, body }, ledger, { user }) => {
    const { id: author, organization } = authorize(ledger, user, 'editor')
    const id = ledger.state.get<number>('last-notice', 0) + 1
    ledger.state.set('last-notice', id)
    const notice: Notice = { id, title, body, author, organization, time: ledger.time }
    ledger.state.set(keyOf(id), notice)
    announce(ledger, membersWith(ledger, 'viewer'), 'notices/posted', rowOf(ledger, notice))
    return id
  }),

  withdraw: call(v.pipe(v.number(), v.safeInteger()), (id, ledger, { user }) => {
    const { organization } = authorize(ledger, user, 'editor')
    const notice = ledger.state.get<Notice>(keyOf(id))
    if (notice?.organization !== organization) throw new Refusal('Your organization has no such notice.')
    ledger.state.delete(keyOf(id))
    announce(ledger, membersWith(ledger, 'viewer'), 'notices:removed', { id })
  })
}
