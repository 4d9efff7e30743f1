import type { UnitMutant } from './unit-mutants.js'

const ROWS: [name: string, file: string, from: string, to: string][] = [
  [
    'datagrams keep their small default size',
    'system/libc/posix-sockets.ts',
    'enlarge(theirs, SO_SNDBUF, BUFFER_BYTES)',
    ''
  ],
  ['a closed party line goes unnoticed', 'system/libc/posix-sockets.ts', '&& wasGone', '&& false'],
  ['a message that is too long is cut', 'contract/party-line/message-channel.ts', 'messageBytes + 1', 'messageBytes'],
  [
    'a process outside the group is left',
    'contract/portable/listed-group.ts',
    'of this.#members) sendKill(pid)',
    'of this.#members) void pid'
  ],
  ['a contract outlives its node', 'contract/portable/portable-way.ts', 'this.#lifeline.hold(leader)', ''],
  ['any live pid passes for the node', 'admin/lock.ts', ' && (await isLocked(dir))', '']
]

/** Faults of the portable way. */
export const PORTABLE_MUTANTS: UnitMutant[] = [
  ...ROWS.map(([name, file, from, to]) => ({
    name: `portable: ${name}`,
    replacements: [{ file, from, to }],
    test: 'test/unit/contract/portable.test.ts'
  })),
  {
    name: 'portable: a long path passes for a fault of the disk',
    replacements: [{ file: 'state/disk/errors.ts', from: "errno === 'ENAMETOOLONG'", to: 'false' }],
    test: 'test/unit/state/long-paths.test.ts'
  }
]
