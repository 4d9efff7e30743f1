import { expect, it } from 'vitest'
import { choosePort, type PortRule } from '../../../src/adapters/http/port-choice.js'

const REFUSED = expect.stringContaining('name it as "port"')

it.each([
  // The ports as they were opened; the choice of 0.4, of 0.5, of a new network, and of a deploy.
  [[3000], [3000, 3000, 3000, 3000]],
  [
    [8080, 3001],
    [8080, 3001, REFUSED, REFUSED]
  ],
  [
    [3001, 8080],
    [3001, 3001, 3001, REFUSED]
  ],
  [
    [8000, 3001],
    [8000, 8000, 8000, 8000]
  ],
  [
    [8080, 8000],
    [8080, 8000, 8000, REFUSED]
  ],
  [
    [8080, 41_234],
    [8080, 8080, 8080, 8080]
  ]
])('chooses among the ports %j', (opened, expected) => {
  const listening = { opened, ports: opened.toSorted((a, b) => a - b), named: [8000] }
  const choose = (rule: PortRule | undefined, isDeploy: boolean) => choosePort(listening, rule, isDeploy)
  expect([choose('first', true), choose('lowest', true), choose(undefined, false), choose(undefined, true)]).toEqual(
    expected
  )
})
