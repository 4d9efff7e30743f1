import type { Mutant } from './mutants.ts'

const inPledgeHunt: Pick<Mutant, 'firstSeed' | 'seedsMax' | 'needs'> = {
  firstSeed: 1,
  seedsMax: 400,
  needs: ({ pledgeHunt }) => pledgeHunt
}

/** Faults in the rules for closing a ledger by the prevotes of all validators. */
export const PLEDGE_MUTANTS: Mutant[] = [
  {
    name: 'prevote without a pledge',
    replacements: [{ file: 'decision.ts', from: 'if (free && this.#round === 0) this.#pledge(hash)', to: '' }],
    expected: ['fork'],
    ...inPledgeHunt
  },
  {
    name: 'pledge not written down',
    replacements: [
      { file: 'decision.ts', from: "kind === 'precommit' || this.#round === 0", to: "kind === 'precommit'" }
    ],
    expected: ['fork'],
    ...inPledgeHunt
  },
  {
    name: 'pledge released by dissenters who may all lie',
    replacements: [{ file: 'dissent.ts', from: '> this.#liarsMax', to: '>= this.#liarsMax' }],
    expected: ['fork'],
    ...inPledgeHunt
  },
  {
    name: 'pledge released by prevotes for nil',
    replacements: [{ file: 'dissent.ts', from: 'hash !== null && hash !== pledged', to: 'hash !== pledged' }],
    expected: ['fork'],
    ...inPledgeHunt
  },
  {
    name: 'pledge never released',
    replacements: [{ file: 'decision.ts', from: '    this.#tryRelease()\n', to: '' }],
    expected: ['no-progress'],
    ...inPledgeHunt
  },
  {
    name: 'closed by the prevotes of all but one',
    replacements: [
      { file: 'closing.ts', from: 'most < this.#options.unl.length)', to: 'most < this.#options.unl.length - 1)' }
    ],
    expected: ['certificate', 'fork'],
    ...inPledgeHunt
  },
  {
    name: 'closed by prevotes that were no pledges',
    replacements: [{ file: 'closing.ts', from: ' || !this.mayBeUnanimous(content)) return null', to: ') return null' }],
    expected: ['certificate', 'fork'],
    firstSeed: 1,
    seedsMax: 400
  },
  {
    name: 'closed unanimously among older releases',
    replacements: [{ file: 'unanimity.ts', from: 'wire >= WIRE.unanimity && ', to: '' }],
    expected: ['certificate'],
    firstSeed: 1,
    seedsMax: 400
  }
]
