import type { UnitMutant } from './unit-mutants.js'

function caughtBy(test: string, rows: [name: string, file: string, from: string, to: string][]): UnitMutant[] {
  return rows.map(([name, file, from, to]) => ({
    name: `outsiders: ${name}`,
    replacements: [{ file, from, to }],
    test
  }))
}

/** Faults in how a node treats users, contracts and strangers. */
export const OUTSIDER_MUTANTS: UnitMutant[] = [
  ...caughtBy('test/unit/users/input-pacer.test.ts', [
    ['an eager user is not slowed', 'users/input-pacer.ts', 'if (pauseMs === 0) return', 'return'],
    ['reconnecting evades the rate', 'users/input-pacer.ts', 'if (debtMs > 0)', 'if (false)'],
    ['a short pause ends a long one', 'users/connection.ts', 'endMs <= this.#restEndMs', 'false'],
    ['a devnet hides the default rate', 'users/input-pacer.ts', 'this.raised.noteCounted(user)', '']
  ]),
  ...caughtBy('test/unit/bounded-json.test.ts', [
    ['JSON nests without end', 'base/json.ts', '++level > depth', 'false'],
    ['an escaped quote ends a string', 'base/json.ts', 'backslashes % 2 === 0', 'true'],
    ['an output is built to be checked', 'users/hotpocket/json-codec.ts', 'isJson(text)', 'JSON.parse(text)'],
    ['signed inputs nest less than in 0.2', 'codec/structure.ts', 'depth: STRUCTURE_BYTES', 'depth: 64']
  ]),
  ...caughtBy('test/unit/contract/own-sigkill.test.ts', [
    ['SIGKILL counts beside 0.2', 'contract/hotpocket/sigkill.ts', 'wireOf(agreed) < WIRE.ownSigkill', 'false'],
    ['a kill by the kernel counts', 'contract/hotpocket/sigkill.ts', 'countOomKills() === oomKills', 'true'],
    ['a kill at the CPU limit counts', 'contract/hotpocket/sigkill.ts', '|| mayHaveHitCpuLimit ', ''],
    ['a kill from outside counts', 'contract/hotpocket/sigkill.ts', 'announces ? null :', 'false ? null :']
  ]),
  ...caughtBy('test/unit/contract/patch.test.ts', [
    ['the pace follows beside 0.2', 'contract/hotpocket/patch.ts', 'wireOf(agreed) >= WIRE.steadyPace', 'true'],
    ['the pace stays behind', 'contract/hotpocket/patch.ts', 'if (isSteady) config', 'if (false) config']
  ]),
  ...caughtBy('test/unit/cli/devkit.test.ts', [
    ['a new network outruns its inputs', 'cli/devnet/override.ts', 'own.roundtime ?? keys.roundtime', '0']
  ]),
  ...caughtBy('test/unit/node/ledger-secret.test.ts', [
    ['a proposal has no salt', 'node/driver/proposal-pool.ts', 'draft.isSalted ?', 'false ?'],
    ['a salt counts beside 0.3', 'model/wire-needs.ts', 'salt !== undefined', 'false'],
    ['a guessable ledger has a secret', 'codec/ledger-secret.ts', 'header.isSalted ?', 'true ?'],
    ['a receipt shows the proposals', 'codec/hashes.ts', ' || isSalted === true', '']
  ]),
  ...caughtBy('test/unit/node/guests.test.ts', [
    ['an approver lets a stranger in', 'node/governance/invitations.ts', 'entry.admits === undefined', 'false'],
    ['an outdated list counts', 'node/join/guest-lists.ts', 'seq < chain.dates.validatorsSince', 'false'],
    ['a guest never expires', 'node/join/guest-lists.ts', 'Date.now() < untilMs', 'true'],
    ['a lying inviter stays', 'node/join/guest-lists.ts', 'timeMs < inviter.untilMs', 'true'],
    ['a skipped removal is missed', 'node/join/guest-lists.ts', 'chain.dates.removedAt(key) > before', 'false']
  ]),
  ...caughtBy('test/unit/network/restriction.test.ts', [
    ['a stranger gets the genesis', 'network/protocols/invitation.ts', 'this.#isStranger(connection)', 'false'],
    ['a stranger gets the true hello', 'network/protocols/greeter.ts', 'helloForStranger(hello, theirs)', 'hello'],
    ['identify answers strangers', 'network/create-node.ts', 'hiddenFromStrangers(parts, components)', 'components'],
    ['a dialled stranger is greeted', 'network/protocols/greeter.ts', '!admission.isRestricted(publicKey)', 'true']
  ])
]
