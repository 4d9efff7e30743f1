/** The diagnosis must not take a working node away from its users. */
import { pino } from 'pino'
import { expect, it } from 'vitest'
import { ADAPTER_FILE } from '../../../src/adapters/options.ts'
import { findMissingExecutable } from '../../../src/governance/programs/other-nodejs.ts'
import { cacheForUsers } from '../../../src/operator/diagnosis/for-users.ts'
import type { NodeView } from '../../../src/operator/node-view.ts'

const findMissing = (command: string) =>
  findMissingExecutable(
    { binary: process.execPath, args: [ADAPTER_FILE, 'http', '--', ...command.split(' ')] },
    '/nonexistent/node'
  )

it.for(['/opt/elsewhere/sh bin/app.sh', 'env MODE=live ../bin/server', 'env -S "sh" bin/app.sh', 'app.wasm'])(
  'misses nothing in the adapted command %s',
  (command) => expect(findMissing(command)).toBeNull()
)

it.for(['no-such-ruby bin/app.rb', '/opt/elsewhere/no-such-ruby', 'env MODE=live no-such-ruby'])(
  'names what is missing in %s',
  (command) => expect(findMissing(command)).toContain('no-such-ruby')
)

it("keeps a failed check out of users' logins and errors", () => {
  const node = { engine: { status: {} }, reads: {}, log: pino({ level: 'silent' }) } as unknown as NodeView
  const find = cacheForUsers(node, () => {
    throw new Error('EACCES: permission denied')
  })
  expect(find()).toEqual({})
})
