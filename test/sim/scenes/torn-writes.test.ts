import { expect, test } from 'vitest'
import { parseJournal } from '../../../src/engine/replication/driver/journal-format.ts'
import { useCachedVerification } from '../../helpers/cached-verification.ts'
import { IS_LONG } from '../../helpers/long.ts'
import { Random } from '../random.ts'
import { type Member, VirtualNet } from './virtual-net.ts'

useCachedVerification()

/** How ledger 1 goes, and so which records the journals get. */
const COURSES = {
  'a pledge': (): void => {},
  'a pledge and a lock': (net: VirtualNet): void => {
    net.link = (from, _to, { type }) => (from === net.members[3] && type === 'vote' ? null : 0)
  },
  'a pledge, and a lock on another ledger in a later round': (net: VirtualNet): void => {
    const [first, second, , last] = net.members
    net.link = (from, to, message) => {
      if (from === last) return message.type === 'proposal' && (to === first || to === second) ? 0 : null
      return message.type === 'vote' && message.kind === 'prevote' && message.round === 0 && to !== first ? 400 : 0
    }
  }
}
type Course = keyof typeof COURSES

/** Runs until ledger 1 closes somewhere, or stands. */
async function startNet(course: Course, prepare: (net: VirtualNet) => void): Promise<VirtualNet> {
  const net = new VirtualNet(4, { roundtimeMs: 100 })
  COURSES[course](net)
  prepare(net)
  await net.start()
  await net.run(5000, () => net.members.some(({ ledgers }) => ledgers.length > 0))
  return net
}

/** Of all tears at any byte of any write, one for each set of records that a restart can find. */
async function findTears(course: Course): Promise<{ write: number; kept: number }[]> {
  const tears: { write: number; kept: number }[] = []
  let write = 0
  await startNet(course, ({ members: [member] }) => {
    member!.tear = (bytes) => {
      let before = -1
      for (let kept = 0; kept <= bytes.length; kept++) {
        const { length } = parseJournal(Buffer.concat([member!.file.bytes, bytes.subarray(0, kept)])).records
        // The last byte but one of a record is the longest tear that drops it.
        if (length > before) tears.push({ write, kept: Math.max(0, kept - 1) })
        before = length
      }
      tears.push({ write: write++, kept: bytes.length })
      return null
    }
  })
  return tears
}

function tearAt(member: Member, write: number, kept: number): void {
  let writes = 0
  member.tear = () => (writes++ === write ? kept : null)
}

test.each<Course>(IS_LONG ? (Object.keys(COURSES) as Course[]) : ['a pledge', 'a pledge and a lock'])(
  'ledgers go on after every tear of a journal with %s',
  { timeout: 600_000 },
  async (course) => {
    const tears = await findTears(course)
    expect(tears.length).toBeGreaterThan(8)
    for (const { write, kept } of tears) {
      // Two validators tear the write, and a third stays down, so that every vote is needed.
      const net = await startNet(course, ({ members: [first, second, , last] }) => {
        for (const member of [first!, second!]) tearAt(member, write, kept)
        if (course === 'a pledge') tearAt(last!, 1, 0)
      })
      const up = net.members.slice(0, 3)
      net.members[3]!.kill()
      net.link = () => 0
      for (const member of up) member.tear = () => null
      await net.start(up.filter(({ driver }) => driver === null))
      const isClosed = await net.run(60_000, () => up.every(({ ledgers }) => ledgers.length >= 2))
      expect(isClosed, `${kept} bytes of write ${write}`).toBe(true)
    }
  }
)

test.each(IS_LONG ? [1, 2, 3, 4, 5, 6, 7, 8] : [1, 2])(
  'ledgers go on after random tears, losses and changes of the UNL, seed %i',
  async (seed) => {
    const random = new Random(seed)
    const net = new VirtualNet(5, { roundtimeMs: 50 })
    const leaver = net.members[4]!
    const lossRate = 0.15 * random.fraction()
    const said = new Map<string, string>()
    let isFaulty = true
    net.link = (from, _to, message) => {
      if (message.type === 'vote' || message.type === 'proposal') {
        const step = `${from.key} ${message.seq} ${message.type === 'vote' ? [message.round, message.kind] : ''}`
        expect(said.get(step) ?? JSON.stringify(message)).toBe(JSON.stringify(message))
        said.set(step, JSON.stringify(message))
      }
      return !isFaulty ? 0 : random.chance(lossRate) ? null : random.between(0, 30)
    }
    for (const member of net.members) {
      member.tear = (bytes) => (isFaulty && random.chance(0.08) ? random.between(0, bytes.length) : null)
    }
    for (let turn = 0; turn < 12; turn++) {
      const kind = turn % 6 < 3 ? 'remove-validator' : 'add-validator'
      for (const member of net.members) member.approvals = [{ kind, key: leaver.key }]
      await net.start(net.members.filter(({ driver }) => driver === null))
      await net.run(random.between(100, 600))
    }
    isFaulty = false
    const [down, ...up] = random.shuffle(net.members.slice(0, 4))
    down!.kill()
    await net.start([...up, leaver].filter(({ driver }) => driver === null))
    const goal = 3 + Math.max(...net.members.map(({ ledgers }) => ledgers.length))
    expect(await net.run(120_000, () => up.every(({ ledgers }) => ledgers.length >= goal))).toBe(true)
  }
)
