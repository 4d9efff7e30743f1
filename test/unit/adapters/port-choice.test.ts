import { expect, it } from 'vitest'
import { choosePort, findNamedPorts, type PortRule } from '../../../src/adapters/http/port-choice.ts'
import { deployOver } from '../../helpers/deploy-over.ts'

const REFUSED = expect.stringContaining('name it as "port"')

it.each([
  // The ports as they were opened; the choice by the rule `lowest`, of a new network, and of a deploy.
  [[3000], [3000, 3000, 3000]],
  [
    [8080, 3001],
    [3001, REFUSED, REFUSED]
  ],
  [
    [3001, 8080],
    [3001, 3001, REFUSED]
  ],
  [
    [8000, 3001],
    [8000, 8000, 8000]
  ],
  [
    [8080, 8000],
    [8000, 8000, REFUSED]
  ],
  [
    [8080, 41_234],
    [8080, 8080, 8080]
  ]
])('chooses among the ports %j', (opened, expected) => {
  const listening = { opened, ports: opened.toSorted((a, b) => a - b), named: [8000] }
  const choose = (rule: PortRule | undefined, isDeploy: boolean) => choosePort(listening, rule, isDeploy)
  expect([choose('lowest', true), choose(undefined, false), choose(undefined, true)]).toEqual(expected)
})

it('gives users no port that a deploy has added to the command', async () => {
  async function choose(before: string[], words: string[], ports: number[]) {
    const { options } = await deployOver({ words: before }, { words })
    return choosePort({ ports, opened: [], named: findNamedPorts(words) }, options.portrule, true)
  }
  expect(await choose(['app'], ['app', '--metrics=:9090'], [8080, 9090])).toEqual(REFUSED)
  expect(await choose(['app'], ['app', '--port=9090'], [9090])).toBe(9090)
  expect(await choose(['app', '--port=9090'], ['app', '-v', '--port=9090'], [8080, 9090])).toBe(9090)
})

it('keeps the choice in a deploy of only a new adapter, unless the one in force may choose otherwise', async () => {
  const ruleOver = async (old: Parameters<typeof deployOver>[0]) => (await deployOver(old, {})).options.portrule
  const olds = [{ release: 13 }, { options: { portrule: 'lowest' as const } }, {}, { release: 12 }, { release: 4 }]
  expect(await Promise.all(olds.map(ruleOver))).toEqual(['lowest', 'lowest', undefined, undefined, undefined])
})
