import { expect, test } from 'vitest'
import { SlowValidatorDetector, TERM_MAX } from '../../../src/consensus/slow-validator-detector.ts'
import { makeUnl } from './helpers.ts'

test('each relapse doubles the probation, up to its limit', () => {
  const unl = makeUnl(4)
  const detector = new SlowValidatorDetector(unl[0]!, 1)
  detector.setValidators(unl)
  const serveProbation = () => {
    detector.noteFault(unl[1]!)
    detector.ledgerClosed(new Set(unl), false)
    let punctualLedgers = 0
    for (; detector.isSlow(unl[1]!); punctualLedgers++) detector.ledgerClosed(new Set(unl), false)
    return punctualLedgers
  }
  expect(Array.from({ length: 6 }, serveProbation)).toEqual([4, 8, 16, 32, TERM_MAX, TERM_MAX])
})
