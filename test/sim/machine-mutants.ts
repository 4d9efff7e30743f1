import type { UnitMutant } from './unit-mutants.js'

function caughtBy(test: string, rows: [name: string, file: string, from: string, to: string][]): UnitMutant[] {
  return rows.map(([name, file, from, to]) => ({
    name: `machine: ${name}`,
    replacements: [{ file, from, to }],
    test: `test/unit/${test}.test.ts`
  }))
}

/** Faults in naming errors, in trusting file systems, in a node's own addresses, and in reading pasted text. */
export const MACHINE_MUTANTS: UnitMutant[] = [
  ...caughtBy('system-errors', [
    ['errors that libuv cannot name stay unknown', 'base/thrown.ts', 'recoverName(thrown as object) ?? ', ''],
    ['a file name counts as a full disk', 'base/thrown.ts', "!causes.some((cause) => 'syscall' in cause) && ", '']
  ]),
  ...caughtBy('state/odd-disks', [
    ['mapped writes are not tried', 'state/scan/file-times.ts', ' && isNoticed(file, zeroThroughMapping)', ''],
    ['a clock that is ahead is trusted', 'state/scan/file-times.ts', "!== 'before-ctime'", "!== 'always'"],
    ['blocks count in f_bsize', 'system/disk-room.ts', 'units.get(key) || readBlockUnit(path)', '0']
  ]),
  ...caughtBy('codec/protobuf', [
    ['packed lists are dropped', 'codec/protobuf/reader.ts', "field?.presence === 'repeated' &&", 'false &&']
  ]),
  ...caughtBy('network/own-addresses', [
    ['public addresses are left out', 'network/endpoint.ts', 'this.#bound.addresses()', 'this.node.getMultiaddrs()']
  ]),
  ...caughtBy('network/refusals', [
    ['a refused validator counts as down', 'node/operator/voters.ts', 'if (refusal !== undefined)', 'if (false)']
  ]),
  ...caughtBy('cli/pasted', [
    ['errors repeat secrets', 'cli/terminal/pasted.ts', 'if (!isSecret) return word', 'return word'],
    [
      '--force is offered without a quorum',
      'cli/operator/approvals.ts',
      "approval.kind !== 'add-validator' &&",
      'false &&'
    ]
  ])
]
