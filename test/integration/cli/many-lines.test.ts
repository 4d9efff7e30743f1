import { Readable } from 'node:stream'
import { expect, it } from 'vitest'
import { sendLines } from '../../../src/cli/terminal/lines.ts'
import { SESSION_NOTICES, UserSession } from '../../../src/cli/user/session.ts'
import { DEFAULT_USER_LIMITS } from '../../../src/config/user-limits.ts'
import { connect, PaperNodes } from '../../unit/client/paper-nodes.ts'

const { messagesPerMinute } = DEFAULT_USER_LIMITS

it('imports more lines than the default pubmaxcpm allows in ten minutes, since they share signatures', async () => {
  const nodes = new PaperNodes()
  const client = await connect([await nodes.start(undefined, { messagesPerMinute })], { notices: SESSION_NOTICES })
  const shown: string[] = []
  const session = new UserSession(client, ({ text }) => shown.push(text))
  const lines = Array.from({ length: 11 * messagesPerMinute }, (_, index) => `row ${index}`)
  const input = Readable.from([Buffer.from(lines.join('\n'))])

  expect(await session.matchAnswers(60_000, { isAligned: true })).toBe(true)
  await session.learnRate()
  await sendLines(session, input, 60_000)

  expect(nodes.executed.flat()).toEqual(lines)
  expect(shown).toEqual(lines.map((line) => line.toUpperCase()))
})
