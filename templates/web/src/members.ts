/**
 * Accounts, roles and links. A member belongs to one organization, and only its administrators can change the account.
 *
 * - An account has a key or a link that waits to be used, and never both. A new link thus revokes the key at once.
 * - Every key is remembered, so that none is accepted twice. Each kind has its own list, because an administrator can
 *   name any key as a link or a program, and could otherwise use up another organization's link, or the key of somebody
 *   who joins.
 * - A program, such as a back office, is a member that an administrator adds by its public key. Its key belongs to that
 *   organization for good, so its calls never count for another one.
 * - Administrators cannot demote or remove themselves, so an organization always keeps one. Every member can replace
 *   their own key, in one step that never leaves the account without a key.
 * - Keys and links count only while the contract lists their organization. The accounts stay, because data names them.
 *
 * Store a member's `id` in your own data, because the key changes after a lost device.
 */
import { createPublicKey, verify } from 'node:crypto'
import { type Ledger, Refusal, type Request } from 'hp-p2p/contract'
import * as v from 'valibot'
import { built, type Link } from './built.ts'
import { call, dispatch, text } from './calls.ts'
import { hasRole, ROLE_NAMES, ROLES, type Role } from './roles.ts'

const LINK_SECONDS = 7 * 86_400
const MEMBERS_MAX = 5000

export interface Member {
  id: string
  organization: string
  name: string
  role: Role
  key: string | null
  /** `by` is the administrator who has made the link, and so knows its secret. */
  link: (Link & { by: string }) | null
  isProgram?: true
}

const ADMIN_LINKS = built.adminLinks
export const ORGANIZATIONS = Object.keys(ADMIN_LINKS)
const isListed = (organization: string) => Object.hasOwn(ADMIN_LINKS, organization)

const Id = text(100)
const Name = text(100)
export const Key = v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/, 'a key has 64 hex digits'))
const Signature = v.pipe(v.string(), v.regex(/^[0-9a-f]{128}$/, 'a signature has 128 hex digits'))

export const memberById = ({ state }: Ledger, id: string) => state.get<Member>(`member/${id}`)

export function membersOf({ state }: Ledger, organization: string): Member[] {
  if (!isListed(organization)) return []
  return state.range<Member>({ prefix: `member/${organization}/`, limit: MEMBERS_MAX }).entries.map(([, one]) => one)
}

/** One ledger may announce many rows. After a change of members it caches nothing, because a refusal may undo the change. */
const cachedMembers = new WeakMap<Ledger, Map<string, Member[]> | 'changed'>()

/** The members who have at least this role, in these organizations or else in all, for `announce`. */
export function membersWith(ledger: Ledger, least: Role, organizations: readonly string[] = ORGANIZATIONS): Member[] {
  const cache = cachedMembers.get(ledger) ?? new Map<string, Member[]>()
  cachedMembers.set(ledger, cache)
  return organizations.flatMap((organization) => {
    const members = (cache !== 'changed' && cache.get(organization)) || membersOf(ledger, organization)
    if (cache !== 'changed') cache.set(organization, members)
    return members.filter((member) => hasRole(member, least))
  })
}

/** The keys of an organization's members who have at least this role, for `emitTo`. */
export function keysOf(ledger: Ledger, organization: string, least: Role): string[] {
  return membersOf(ledger, organization).flatMap((member) => (hasRole(member, least) && member.key) || [])
}

/** A person's key, a program's key, a link that an administrator has made, or a link that is built into the contract. */
type Kind = 'key' | 'program' | 'link' | 'admin-link'

const isUsed = ({ state }: Ledger, kind: Kind, key: string) => state.get(`${kind}/${key}`) !== undefined

/** The account that has or had this key, unless its organization was removed. */
function ownerOf(ledger: Ledger, kind: Kind, key: string): Member | undefined {
  const id = ledger.state.get<string>(`${kind}/${key}`)
  const member = id === undefined ? undefined : memberById(ledger, id)
  return member && isListed(member.organization) ? member : undefined
}

function findMember(ledger: Ledger, user: string): Member | null {
  const member = ownerOf(ledger, isUsed(ledger, 'key', user) ? 'key' : 'program', user)
  return member?.key === user ? member : null
}

/** Anybody can make a key and send a request, so begin each of your calls with this. */
export function authorize(ledger: Ledger, user: string, least: Role): Member {
  const member = findMember(ledger, user)
  if (member === null) throw new Refusal('Only members can do this.')
  if (!hasRole(member, least)) throw new Refusal(`This needs the role ${ROLE_NAMES[least]}.`)
  return member
}

/** Call this before an account is stored or deleted. */
function announceChange(ledger: Ledger, id: string, next: Member | null): void {
  const old = memberById(ledger, id)
  cachedMembers.set(ledger, 'changed')
  // The member's own pages read everything again, and so lose the rows that the member may no longer see.
  ledger.emitTo([old?.key ?? [], next?.key ?? []].flat(), 'account')
  // contract.json makes these events public, so they say only that pages should read again.
  ledger.emit('members')
  if (old && old.name !== next?.name) ledger.emit('names')
}

function store(ledger: Ledger, member: Member): void {
  announceChange(ledger, member.id, member)
  ledger.state.set(`member/${member.id}`, member)
}

function claim(ledger: Ledger, kind: Kind, key: string, id: string): void {
  if (isUsed(ledger, kind, key)) throw new Refusal('This passkey or link has been used before. Make a new one.')
  ledger.state.set(`${kind}/${key}`, id)
}

/** An organization may add a program again that it has removed. */
function isFreeForProgram(ledger: Ledger, organization: string, key: string): boolean {
  if (isUsed(ledger, 'key', key)) return false
  const id = ledger.state.get<string>(`program/${key}`)
  return id === undefined || (memberById(ledger, id) === undefined && id.replace(/\/\d+$/, '') === organization)
}

/** Makes an account. Tests give it a key, to save the link. */
export function addMember(ledger: Ledger, organization: string, name: string, role: Role, key?: string): Member {
  if (ledger.state.keys(`member/${organization}/`).length >= MEMBERS_MAX) {
    throw new Refusal(`An organization can have ${MEMBERS_MAX} members.`)
  }
  const number = ledger.state.get<number>('last-member', 0) + 1
  ledger.state.set('last-member', number)
  const member = { id: `${organization}/${number}`, organization, name, role, key: key ?? null, link: null }
  if (key !== undefined) claim(ledger, 'key', key, member.id)
  store(ledger, member)
  return member
}

function giveLink(ledger: Ledger, member: Member, key: string, admin: Member): void {
  claim(ledger, 'link', key, member.id)
  store(ledger, { ...member, key: null, link: { key, expires: Math.floor(ledger.time) + LINK_SECONDS, by: admin.id } })
}

/** An administrator who has lost the right, or a device, must not come back through a link made earlier. */
function cancelLinksBy(ledger: Ledger, { id, organization }: Member): void {
  for (const member of membersOf(ledger, organization)) {
    if (member.link?.by === id) store(ledger, { ...member, link: null })
  }
}

/** Returns the administrator who calls, and the colleague with this id. */
function manage(ledger: Ledger, user: string, id: string): { admin: Member; member: Member } {
  const admin = authorize(ledger, user, 'admin')
  const member = memberById(ledger, id)
  if (member?.organization !== admin.organization) throw new Refusal('Your organization has no such member.')
  if (member.id === admin.id) throw new Refusal('Ask another administrator to change your own account.')
  return { admin, member }
}

/** Returns what a link leads to. One that is built in has no account yet. */
function openLink(ledger: Ledger, key: string): { organization: string; member?: Member } {
  const listedFor = ORGANIZATIONS.find((name) => ADMIN_LINKS[name]?.key === key)
  const member = listedFor === undefined ? ownerOf(ledger, 'link', key) : undefined
  const organization = listedFor ?? member?.organization
  const link = listedFor === undefined ? member?.link : ADMIN_LINKS[listedFor]
  if (organization === undefined || link?.key !== key || isUsed(ledger, 'admin-link', key)) {
    throw new Refusal('This link has been used or replaced, or is not known here. Ask for a new one.')
  }
  if (ledger.time > link.expires) throw new Refusal('This link has expired. Ask for a new one.')
  return { organization, member }
}

function hasSigned(signer: string, text: string, signature: string): boolean {
  const x = Buffer.from(signer, 'hex').toString('base64url')
  const key = createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x } })
  return verify(null, Buffer.from(text), key, Buffer.from(signature, 'hex'))
}

const Join = v.object({ link: Key, signature: Signature, name: v.optional(Name) })

/** The link has signed the user's key, and that key has signed this request. So nobody can enrol another's key. */
function checkJoin({ link, signature }: v.InferOutput<typeof Join>, ledger: Ledger, { user }: Request) {
  const opened = openLink(ledger, link)
  if (!hasSigned(link, `join ${user}`, signature)) throw new Refusal('This link is damaged. Copy it again.')
  return opened
}

const checkInvitation = dispatch({ join: call(Join, checkJoin) })

/** The gate: only members and holders of a link get requests into the history. Each call must still `authorize`. */
export function admitMembers(request: Request, ledger: Ledger): true {
  if (request.text.startsWith('join ')) checkInvitation(request, ledger)
  else authorize(ledger, request.user, ROLES[0])
  return true
}

export const memberCalls = {
  session: call(v.undefined(), (_, ledger, { user }) => {
    const me = findMember(ledger, user)
    return {
      me,
      isRevoked: me === null && isUsed(ledger, 'key', user),
      replacedBy: ledger.state.get<string>(`replaced-key/${user}`) ?? null,
      organizations: ORGANIZATIONS,
      version: built.version
    }
  }),

  version: call(v.undefined(), () => built.version),

  invitation: call(Key, (link, ledger) => {
    const { organization, member } = openLink(ledger, link)
    return { organization, name: member?.name ?? null }
  }),

  join: call(Join, (input, ledger, request) => {
    const { user } = request
    const { organization, member } = checkJoin(input, ledger, request)
    const account = member ?? addMember(ledger, organization, input.name ?? ROLE_NAMES.admin, 'admin')
    if (member === undefined) claim(ledger, 'admin-link', input.link, account.id)
    claim(ledger, 'key', user, account.id)
    store(ledger, { ...account, key: user, link: null })
  }),

  // The new key has signed the old one, so a member can take neither another's key nor one that nobody has.
  replaceKey: call(v.object({ key: Key, signature: Signature }), ({ key, signature }, ledger, { user }) => {
    const member = authorize(ledger, user, ROLES[0])
    if (!hasSigned(key, `replace ${user}`, signature)) throw new Refusal('The new key has not signed this request.')
    claim(ledger, 'key', key, member.id)
    if (member.role === 'admin') cancelLinksBy(ledger, member)
    ledger.state.set(`replaced-key/${user}`, key)
    store(ledger, { ...member, key })
  }),

  members: call(v.undefined(), (_, ledger, { user }) =>
    membersOf(ledger, authorize(ledger, user, 'admin').organization)
  ),

  invite: call(
    v.object({ name: Name, role: v.picklist(ROLES), link: Key }),
    ({ name, role, link }, ledger, { user }) => {
      const admin = authorize(ledger, user, 'admin')
      const member = addMember(ledger, admin.organization, name, role)
      giveLink(ledger, member, link, admin)
      return member.id
    }
  ),

  addProgram: call(
    v.object({ name: Name, role: v.picklist(ROLES), key: Key }),
    ({ name, role, key }, ledger, { user }) => {
      const { organization } = authorize(ledger, user, 'admin')
      if (!isFreeForProgram(ledger, organization, key))
        throw new Refusal('This key is or was that of another account. Give the program a new one.')
      const member = addMember(ledger, organization, name, role)
      ledger.state.set(`program/${key}`, member.id)
      store(ledger, { ...member, key, isProgram: true })
      return member.id
    }
  ),

  newLink: call(v.object({ id: Id, link: Key }), ({ id, link }, ledger, { user }) => {
    const { admin, member } = manage(ledger, user, id)
    if (member.isProgram) throw new Refusal('A program needs no link. Remove it, and add its new key.')
    cancelLinksBy(ledger, member)
    giveLink(ledger, member, link, admin)
  }),

  // A field that is left out stays as it is, also if a colleague has just changed it.
  changeMember: call(
    v.object({ id: Id, name: v.optional(Name), role: v.optional(v.picklist(ROLES)) }),
    ({ id, name, role }, ledger, { user }) => {
      const { member } = manage(ledger, user, id)
      if (role && role !== 'admin') cancelLinksBy(ledger, member)
      store(ledger, { ...member, name: name ?? member.name, role: role ?? member.role })
    }
  ),

  removeMember: call(Id, (id, ledger, { user }) => {
    cancelLinksBy(ledger, manage(ledger, user, id).member)
    announceChange(ledger, id, null)
    ledger.state.delete(`member/${id}`)
  })
}
