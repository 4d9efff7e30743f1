import { afterEach, expect, it, vi } from 'vitest'
import { findHome } from '../../../src/client/page/home.ts'

const [NORTH, SOUTH] = ['https://north.example', 'https://south.example']

afterEach(() => void vi.unstubAllGlobals())

function visit(href: string, { referrer = '', stored = '', addresses = [NORTH, SOUTH] } = {}) {
  const moves: string[] = []
  vi.stubGlobal('location', Object.assign(new URL(href), { replace: (to: URL) => moves.push(to.href) }))
  vi.stubGlobal('document', { referrer })
  vi.stubGlobal('history', { replaceState: (_: unknown, __: string, to: URL) => (location.href = to.href) })
  vi.stubGlobal('localStorage', { getItem: () => stored, setItem: (_: string, value: string) => (stored = value) })
  return { home: findHome(addresses), moves }
}

it.for(['/#Orders/7', '//other.example/?a=1#//other.example'])('forwards %s, and asks only once', (path) => {
  const { home, moves } = visit(SOUTH + path)
  expect(home.address).toBeNull()
  home.choose(NORTH)
  expect(home.address).toBe(NORTH)
  expect(visit(moves[0]!, { referrer: `${SOUTH}/`, stored: SOUTH }).home.address).toBe(NORTH)
  expect(location.href).toBe(NORTH + path)
})

it('forwards to no other address, even if that was once chosen', () => {
  const { home, moves } = visit(SOUTH, { stored: 'https://removed.example' })
  expect(() => home.choose('https://removed.example')).toThrow('not an address of this application')
  expect([home.address, moves]).toEqual([null, []])
})

it.for(['', `${NORTH}.other.example/`])('lets no link from "%s" answer for the visitor', (referrer) => {
  expect(visit(`${SOUTH}/?hp-home`, { referrer, stored: NORTH }).home.address).toBeNull()
})

it('asks nothing if there is no other address', () => {
  for (const addresses of [[], [NORTH]]) expect(visit(NORTH, { addresses }).home.address).toBe(NORTH)
  expect(visit(SOUTH, { addresses: [NORTH] }).home.address).toBeNull()
})
