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
