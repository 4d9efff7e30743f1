import type { ViolationKind } from './checks.ts'
import type { Mutant } from './mutants.ts'
import { mayDropOutputs } from './own-outputs.ts'
import type { Replacement } from './replacements.ts'

function mutant(name: string, expected: ViolationKind[], replacement: Replacement, firstSeed = 1): Mutant {
  const needs: Mutant['needs'] = ({ config }) => config.interface === 'hotpocket'
  return { name, replacements: [replacement], expected, firstSeed, seedsMax: 1000, needs }
}

function outputsMutant(name: string, from: string, to: string, needs: Mutant['needs'] = () => true): Mutant {
  return {
    ...mutant(`separate outputs: ${name}`, ['result', 'config'], { file: 'close-ledger.ts', from, to }),
    needs: (profile) => mayDropOutputs(profile.config) && needs(profile)
  }
}

/** Faults in the rules for signed inputs, for the config that a contract asks for, and for outputs that differ. */
export const HOTPOCKET_MUTANTS: Mutant[] = [
  mutant('signed input executed twice', ['input-twice'], {
    file: 'nonces.ts',
    from: 'signed.nonce <= (',
    to: 'signed.nonce < ('
  }),
  mutant('signed inputs in the order of arrival', ['signed-input'], {
    file: 'nonces.ts',
    from: 'Number(nonceOf(a) - nonceOf(b)) || (a.id < b.id ? -1 : 1)',
    to: '0'
  }),
  mutant('two inputs of one nonce', ['signed-input'], { file: 'nonces.ts', from: '...distinct]', to: '...sorted]' }),
  mutant('signed input taken after it expired', ['signed-input'], {
    file: 'nonces.ts',
    from: 'signed.maxSeq <= seq',
    to: 'signed.maxSeq < seq'
  }),
  mutant(
    'nonces forgotten at restart',
    ['input-twice', 'signed-input', 'no-progress', 'fork'],
    {
      file: 'close-ledger.ts',
      from: 'const nonces = [...before]',
      to: 'const nonces = []'
    },
    161
  ),
  mutant('config of a contract not put in force', ['config'], {
    file: 'close-ledger.ts',
    from: ': requested,',
    to: ': null,'
  }),
  mutant(
    'config of a contract taken from one validator',
    ['config'],
    {
      file: 'close-ledger.ts',
      from: "agreed.status === 'ok' ? config : null",
      to: "agreed.status === 'ok' ? (config ?? candidate[0].result.config ?? null) : null"
    },
    5388
  ),
  outputsMutant('differing outputs void the state', ' && separatesOutputs(inForce)', ' && false'),
  outputsMutant(
    'one false output drops the true ones',
    'whole.support < needed &&',
    'whole.support < results.length &&',
    ({ n, quorum, byzantine, differingRate, ownOutputsRate, changeEveryMs }) =>
      byzantine > 0 && byzantine <= n - quorum && differingRate + ownOutputsRate + changeEveryMs === 0
  ),
  outputsMutant(
    'a state needs only a majority',
    'result === null || support < needed',
    'result === null || (isStateOnly ? 2 * support <= results.length : support < needed)',
    ({ colludes }) => colludes
  ),
  outputsMutant(
    'the config is dropped with the outputs',
    'const requested = inForce',
    'const requested = !isStateOnly && inForce'
  )
]
