/** Where a visit takes place: at the bare program, or at a network. Nodes count from 0. */
export interface Site {
  /** False for the bare program. Django on SQLite, for one, fails some writes that come at once. */
  takesWritesAtOnce: boolean
  originOf(node: number): string
  /** Waits until a read at any running node sees what was acknowledged. */
  settle(): Promise<void>
  killNode(node: number): Promise<void>
  startNode(node: number): Promise<void>
  /** Kills the program's processes, and leaves the node and its adapter. */
  killServer(node: number): Promise<void>
  /** Says that the faults are over, and that the nodes have had their time to agree again. */
  expectCalm(): Promise<void>
}
