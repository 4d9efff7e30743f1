/** What a node tells its operator about results that differ. The admin API sends these values as JSON. */

/** Whether the network had this node's result of a ledger. With `state-only`, it agreed on the state and on no outputs. */
export type Agreement = 'agreed' | 'state-only' | 'outvoted' | 'void'

/** The last report on a ledger for which this node's result was not agreed. */
export interface DifferenceStatus {
  seq: number
  /** False if the network agreed on another result. */
  isVoid: boolean
  /** Present if the execution used the party line, whose messages a replay lacks. */
  usedPartyLine?: true
  /** What differs, in words. */
  lines: string[]
}

/**
 * - `added`: only the other state has the entry.
 * - `removed`: only our state has it.
 * - `changed`: a file's content or a symlink's target differs.
 * - `mode`: only the executable bit differs.
 * - `kind`: the entries have different types, such as file and directory.
 *
 * A directory that only one side has is reported without its children.
 */
export type DifferenceKind = 'added' | 'removed' | 'changed' | 'mode' | 'kind'

/** A short description of an entry. */
export interface EntrySummary {
  kind: 'file' | 'executable' | 'dir' | 'link'
  /** The bytes of a file, the number of a directory's direct children, or the bytes of a symlink's target. */
  size: number
}

export interface StateDifference {
  /** The path inside the state, which the admin API truncates if it is very long. It may contain control characters, so quote it before showing it. */
  path: string
  kind: DifferenceKind
  local: EntrySummary | null
  remote: EntrySummary | null
}
