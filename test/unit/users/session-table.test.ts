import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import type { UserProof } from '../../../src/base/model/index.ts'
import type { Connection } from '../../../src/users/server/connection.ts'
import { SessionTable } from '../../../src/users/server/session-table.ts'

interface TestSession {
  user: string
  connection: Connection
}

it('the user list has each user once, ascending, with the proof of the oldest connection', async () => {
  const step = fc.record({ user: fc.integer({ min: 0, max: 12 }), leaves: fc.boolean(), at: fc.nat() })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
      const table = new SessionTable<TestSession>()
      let open: TestSession[] = []
      for (const [index, { user, leaves, at }] of steps.entries()) {
        const before = table.list()
        const session = leaves ? open[at % Math.max(1, open.length)] : undefined
        let changed = false
        if (session !== undefined) {
          open = open.filter((each) => each !== session)
          changed = table.remove(session.user, session)
          expect(table.remove(session.user, session)).toBe(false)
        } else {
          const proof = { name: index } as unknown as UserProof
          const added = { user: user.toString(16), connection: { proof } as unknown as Connection }
          open.push(added)
          changed = table.add(added.user, added)
        }
        const oldest = new Map([...open].reverse().map((each) => [each.user, each.connection.proof]))
        const expected = [...oldest].map(([key, proof]) => ({ key, proof })).sort((a, b) => (a.key < b.key ? -1 : 1))
        expect(table.list()).toEqual(expected)
        expect(table.list() === before).toBe(!changed)
        expect(table.users).toBe(expected.length)
      }
    })
  )
})
