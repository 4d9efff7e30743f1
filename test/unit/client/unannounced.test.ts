/** The web template's `useList` and version check on a real live list. React is a stand-in that renders once. */
import { readFileSync } from 'node:fs'
import { compileFunction } from 'node:vm'
import { transformSync } from 'esbuild'
import { afterEach, expect, it, vi } from 'vitest'
import { HotPocketClientError } from '../../../src/client/errors.ts'
import { LiveOffice } from '../../helpers/live-office.ts'
import { Random } from '../../sim/random.ts'

const ADA = 'a'.repeat(64)

afterEach(() => void vi.useRealTimers())

function load<Exports extends object>(name: string, imports: object): Exports {
  const source = readFileSync(new URL(`../../../templates/web/web/${name}`, import.meta.url), 'utf8')
  const { code } = transformSync(source, { loader: 'ts', format: 'cjs' })
  const module = { exports: {} as Exports }
  const scope = { module, require: () => imports, document: {}, addEventListener() {}, console: { error() {} } }
  compileFunction(code, Object.keys(scope))(...Object.values(scope))
  return module.exports
}

it('a changed filter keeps the old rows through an outage, but not after a refusal', () => {
  vi.useFakeTimers()
  let shown = {}
  const show = (next: object) => (shown = typeof next === 'function' ? next(shown) : next)
  const liveList = vi.fn().mockReturnValue({ showMore() {} })
  const { useList } = load<{ useList(name: string, options: object): object }>('live.ts', {
    HotPocketClientError,
    settings: {},
    onDeploy() {},
    useState: (first: unknown) => (typeof first === 'object' ? [shown, show] : [first, () => {}]),
    useEffect: (effect: () => void) => effect(),
    useId: () => 'list',
    client: { liveList }
  })
  function search(contains: string, snapshot: object) {
    const options = { where: { title: { contains } } }
    const render = () => useList('tasks', options)
    render()
    liveList.mock.lastCall?.[1].onChange(snapshot)
    return render()
  }
  const rows = [{ id: 1 }]
  expect(search('', { rows, hasMore: true })).toEqual({ rows, showMore: expect.any(Function) })
  const lost = new HotPocketClientError('timeout', 'lost')
  expect(search('a', { error: lost })).toEqual({ rows, isLoading: true, problem: expect.any(String) })
  expect(search('a', { error: new HotPocketClientError('contract_error', 'No') })).toEqual({ problem: 'No' })
})

it.each(['an answer', 'the end of the page'])('the notice outlasts a search without a node, until %s', (end) => {
  vi.useFakeTimers()
  let shown = {}
  const show = (next: object) => (shown = typeof next === 'function' ? next(shown) : next)
  const liveList = vi.fn().mockImplementation(() => ({ showMore() {}, close() {} }))
  const effects: { inputs: string; cleanUp(): void }[] = []
  let place = 0
  const { useList, useStale } = load<{ useList(name: string, options: object): object; useStale(): boolean }>(
    'live.ts',
    {
      HotPocketClientError,
      settings: {},
      onDeploy: () => () => {},
      useId: () => 'list',
      useState: (first: unknown) => (typeof first === 'object' ? [shown, show] : [first, () => {}]),
      useSyncExternalStore: (_: unknown, read: () => boolean) => read(),
      useEffect(effect: () => () => void, inputs: string[]) {
        const at = place++
        if (effects[at]?.inputs === inputs.join()) return
        effects[at]?.cleanUp()
        effects[at] = { inputs: inputs.join(), cleanUp: effect() }
      },
      client: { liveList }
    }
  )
  function search(contains: string) {
    place = 0
    return useList('tasks', { where: { title: { contains } } })
  }
  const rows = [{ id: 1 }]
  search('')
  liveList.mock.lastCall?.[1].onChange({ rows, hasMore: true })
  liveList.mock.lastCall?.[1].onStale('lost')
  for (const text of ['a', '']) expect([search(text), useStale()]).toEqual([{ rows, isLoading: true }, true])
  if (end === 'an answer') liveList.mock.lastCall?.[1].onChange({ rows })
  else for (const { cleanUp } of effects) cleanUp()
  expect(useStale()).toBe(false)
})

it.each(['trial-1', 'trial-2'])('dev names a second unannounced change, made by the program %s', async (next) => {
  vi.useFakeTimers()
  const office = new LiveOffice(new Random(1))
  office.put({ id: 1, firm: 'North', title: 'a', rank: 0 })
  office.setFirm(ADA, 'North')
  await office.commit()
  let version = 'trial-1'
  const setMismatch = vi.fn()
  const imports = {
    HotPocketClientError,
    settings: { isTrial: true, version: null },
    useState: (first?: object) => [first, first ? () => {} : setMismatch],
    useEffect: (effect: () => void) => effect(),
    useId: () => 'list',
    client: {
      on() {},
      read: async () => version,
      liveList: (_: string, options: object) => office.open(ADA, { ...options, read: JSON.stringify }).list
    }
  }
  load<{ useList(name: string): void }>('live.ts', { ...imports, ...load<object>('outdated.ts', imports) }).useList(
    'tasks'
  )
  await office.commit()
  office.sql('DELETE FROM tasks')
  await office.commit(7000)
  expect(setMismatch).toHaveBeenLastCalledWith(expect.stringContaining('was removed'))
  version = next
  await office.commit(3000)
  office.sql("INSERT INTO tasks (firm) VALUES ('North')")
  await office.commit(7000)
  expect(setMismatch).toHaveBeenLastCalledWith(expect.stringContaining('was added'))
})
