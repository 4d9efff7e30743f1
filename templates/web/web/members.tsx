/** The administrator's page. */
import { useState } from 'react'
import type { Member } from '../src/members.ts'
import { ROLE_NAMES, ROLES, type Role } from '../src/roles.ts'
import { api } from './actions.ts'
import { useLive } from './live.ts'
import { keepNewLink } from './new-links.tsx'
import type { PageProps } from './page.ts'
import { Day, Dialog, Form, Problem } from './parts.tsx'

function MemberFields({ name = '', role = 'editor' }: Partial<Member>) {
  return (
    <div className="grid">
      <label>
        Name <input name="name" defaultValue={name} maxLength={100} autoComplete="off" required />
      </label>
      <label>
        Role
        {/* Unlike an input, a select does not follow its default. */}
        <select key={role} name="role" defaultValue={role}>
          {ROLES.map((one) => (
            <option key={one} value={one}>
              {ROLE_NAMES[one]}
            </option>
          ))}
        </select>
      </label>
    </div>
  )
}

function Status({ member: { key, link, isProgram } }: { member: Member }) {
  if (isProgram) return 'Program'
  if (key !== null) return 'Joined'
  if (link === null || 1000 * link.expires < Date.now()) return 'Needs a new link'
  return (
    <>
      Invited until <Day time={link.expires} />
    </>
  )
}

export function Members({ me }: PageProps) {
  const { value: members = [], problem } = useLive('members', undefined, { topics: ['members'] })
  const [chosenId, choose] = useState<string | null>(null)
  const chosen = members.find(({ id }) => id === chosenId)

  const invite = async ({ name = '', role }: Record<string, string>) =>
    api.request('invite', { name, role: role as Role, link: await keepNewLink() })

  const addProgram = ({ name = '', role, key = '' }: Record<string, string>) =>
    api.request('addProgram', { name, role: role as Role, key: key.trim().toLowerCase() })

  /** The member may have opened another dialog during a wait. */
  const close = (id: string) => choose((open) => (open === id ? null : open))

  async function change(id: string, { name, role }: Record<string, string>): Promise<void> {
    await api.request('changeMember', { id, name, role: role as Role | undefined })
    close(id)
  }

  async function newLink(id: string): Promise<void> {
    await api.request('newLink', { id, link: await keepNewLink() })
    close(id)
  }

  return (
    <>
      <Problem>{problem}</Problem>
      <article>
        <table aria-label="Members">
          <thead>
            <tr>
              <th scope="col">Name</th>
              <th scope="col">Role</th>
              <th scope="col">Status</th>
              <td />
            </tr>
          </thead>
          <tbody>
            {members
              .toSorted((a, b) => a.name.localeCompare(b.name))
              .map((member) => (
                <tr key={member.id}>
                  <th scope="row">{member.name}</th>
                  <td>{ROLE_NAMES[member.role]}</td>
                  <td>
                    <Status member={member} />
                  </td>
                  <td>
                    {member.id === me.id ? (
                      'You'
                    ) : (
                      <button
                        type="button"
                        className="outline"
                        aria-label={`Manage ${member.name}`}
                        onClick={() => choose(member.id)}
                      >
                        Manage
                      </button>
                    )}
                  </td>
                </tr>
              ))}
          </tbody>
        </table>
      </article>
      <article>
        <h2>Invite a member</h2>
        <Form button="Invite" action={({ name }) => `Invite ${name}`} run={invite}>
          <MemberFields />
          <p>
            <small>A viewer reads, an editor also makes changes, and an administrator also manages members.</small>
          </p>
        </Form>
      </article>
      <article>
        <h2>Add a program</h2>
        <Form button="Add program" action={({ name }) => `Add ${name}`} run={addProgram}>
          <MemberFields />
          <label>
            Public key
            {/* Every node stores a request, even a refused one, so a token that is pasted here must not be sent. */}
            <input name="key" pattern="\s*[0-9a-fA-F]{64}\s*" title="64 hex digits" autoComplete="off" required />
            <small>
              The operator of your node gets it from <code>hp-p2p integration add</code>.
            </small>
          </label>
        </Form>
      </article>
      {chosen && (
        <Dialog title={chosen.name} onClose={() => choose(null)}>
          <Form isEdit button="Save" action={`Change ${chosen.name}`} run={(fields) => change(chosen.id, fields)}>
            <MemberFields name={chosen.name} role={chosen.role} />
          </Form>
          <hr />
          {chosen.isProgram ? (
            <label>
              Public key <input value={chosen.key ?? ''} readOnly />
            </label>
          ) : (
            <Form
              quiet
              button="New link"
              action={`New link for ${chosen.name}`}
              ask={`${chosen.name} is signed out everywhere, and an earlier link stops working. Sealed files must be shared with the new key.`}
              run={() => newLink(chosen.id)}
            >
              <p>After a lost device, a new link leads to the same account.</p>
            </Form>
          )}
          <hr />
          <Form
            quiet
            button="Remove"
            action={`Remove ${chosen.name}`}
            ask={`This removes ${chosen.name} for good.`}
            run={() => api.request('removeMember', chosen.id)}
          />
        </Dialog>
      )}
    </>
  )
}
