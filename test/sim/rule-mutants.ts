import type { Mutant } from './mutants.ts'

/** Further faults in the core, each of one line. */
export const RULE_MUTANTS: Mutant[] = [
  {
    name: 'time from one node',
    replacements: [
      {
        file: 'close-ledger.ts',
        from: 'const sorted = [...values].sort((a, b) => a - b)',
        to: 'const sorted = [values[0], values[0], values[0]]'
      }
    ],
    firstSeed: 1293,
    seedsMax: 400,
    expected: ['time'],
    needs: ({ byzantine }) => byzantine > 0
  },
  {
    name: 'time goes back',
    replacements: [{ file: 'close-ledger.ts', from: 'Math.max(tip.timeMs + 1, ', to: '(' }],
    firstSeed: 11,
    seedsMax: 400,
    expected: ['time'],
    needs: ({ clockSkewMs }) => clockSkewMs > 0
  },
  {
    name: 'inputs beyond the limit of a ledger',
    replacements: [{ file: 'close-ledger.ts', from: ' || input.content.length > bytesLeft', to: '' }],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['limit']
  },
  {
    name: 'forwarded input of two proposals taken twice',
    replacements: [{ file: 'close-ledger.ts', from: 'seen.has(input.id) || !mayTake', to: '!mayTake' }],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['input-twice'],
    needs: ({ forwardEveryMs }) => forwardEveryMs > 0
  },
  {
    name: 'ledger of a peer taken out of turn',
    replacements: [
      {
        file: 'consensus.ts',
        from: 'if (event.ledger.header.seq !== this.seq || event.ledger.header.prevHash !== this.#tip.hash) break\n',
        to: ''
      }
    ],
    firstSeed: 54,
    seedsMax: 400,
    expected: ['chain', 'fork', 'crash'],
    needs: ({ byzantine }) => byzantine > 0
  },
  {
    name: 'closed by prevotes',
    replacements: [
      {
        file: 'closing.ts',
        from: "const { leader, most } = this.#votes.tally(round, 'precommit')",
        to: "const { leader, most } = this.#votes.tally(round, 'prevote')"
      }
    ],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['certificate', 'fork']
  },
  {
    name: 'result of an earlier ledger proposed',
    replacements: [
      {
        file: 'consensus.ts',
        from: 'if (event.seq === this.#tip.seq) this.#scheduler',
        to: 'this.#scheduler'
      }
    ],
    firstSeed: 37,
    seedsMax: 400,
    expected: ['result']
  },
  {
    name: 'nothing said again',
    replacements: [
      {
        file: 'decision.ts',
        from: "this.#timers.setAgain('resend', this.#timeouts.resendMs)",
        to: 'void 0'
      }
    ],
    firstSeed: 1,
    seedsMax: 1500,
    expected: ['no-progress']
  },
  {
    name: 'result certain although a validator may yet contradict itself',
    replacements: [{ file: 'certainty.ts', from: 'isStrict ? safeFaults(n, q)', to: 'isStrict ? 0' }],
    firstSeed: 119,
    seedsMax: 400,
    expected: ['result'],
    needs: ({ colludes }) => colludes
  },
  {
    name: 'result certain with one liar fewer than may be down',
    replacements: [{ file: 'certainty.ts', from: ': liveFaults(n, q)', to: ': liveFaults(n, q) - 1' }],
    firstSeed: 1,
    seedsMax: 1500,
    expected: ['result'],
    needs: ({ n, quorum, byzantine, config }) => (config.wireVersion ?? 0) >= 7 && byzantine === n - quorum
  },
  {
    name: 'proposal with another result than the attested one',
    replacements: [{ file: 'proposal-scheduler.ts', from: 'this.#attested ?? this.#result', to: 'this.#result' }],
    firstSeed: 748,
    seedsMax: 400,
    expected: ['double-result'],
    needs: ({ n, quorum, differingRate, crashRate }) => 3 * quorum === 2 * n + 1 && differingRate > 0.1 && crashRate > 0
  },
  {
    name: 'result of one validator counted twice',
    replacements: [{ file: 'result-tally.ts', from: 'if (this.#counted.has(validator)) return false', to: '' }],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['result'],
    needs: ({ differingRate }) => differingRate > 0.1
  },
  {
    name: 'different results counted together',
    replacements: [{ file: 'result-tally.ts', from: 'resultKeyOf(result)', to: "''" }],
    firstSeed: 19,
    seedsMax: 400,
    expected: ['result'],
    needs: ({ n, quorum, differingRate }) => 3 * quorum === 2 * n + 1 && differingRate > 0.1
  },
  {
    name: 'second lock of a ledger not written down',
    replacements: [
      {
        file: 'decision.ts',
        from: "kind === 'precommit' || this.#round === 0",
        to: 'this.#round === 0'
      }
    ],
    firstSeed: 1,
    seedsMax: 400,
    expected: ['precommit']
  }
]
