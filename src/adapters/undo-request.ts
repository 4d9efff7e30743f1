/**
 * Undoes the writes of one failed request, with the node's help. The adapter cannot roll files back itself. It sends
 * the node an `undo` frame with a note that describes the failure. The node kills the contract, restores the state and
 * executes the ledger again. In that run the adapter finds its note, and answers with the failure instead of running
 * the request. protocols/retries.md is the specification.
 */
import { writeFileSync } from 'node:fs'
import { running } from '../sdk/node/ledger-secrets.ts'
import { marks } from '../sdk/node/marks.ts'
import { flushWarnings } from './program.ts'

/** The descriptor of a resident program's frames to the node. */
export const TO_NODE = 4

export const CANNOT_UNDO = 'and nodes before wire version 7 cannot undo its writes alone'

const decode = ({ note }: { note: string }): object => JSON.parse(Buffer.from(note, 'base64').toString())

/** The adapters' interface to this mechanism. */
export const retries = {
  /** False in a network that is below wire version 7. */
  get areOffered(): boolean {
    return marks.facts.undone !== undefined
  },

  /** What the adapter has noted when the current request failed in an earlier run of this execution. */
  noted<Note>(): Note | undefined {
    const { user, index } = marks.current
    const own = marks.facts.undone?.filter((each) => each.user === user && each.index === index) ?? []
    return own.map(decode).findLast((note) => !('atEnd' in note)) as Note | undefined
  },

  /** What earlier runs of this execution have passed to `undoAtEnd`. */
  findings<Finding>(): Finding[] {
    return (marks.facts.undone ?? []).map(decode).flatMap((note) => ('atEnd' in note ? (note.atEnd as Finding) : []))
  },

  /** Asks for another run for a request that is over. The node blames the one that was marked last. */
  undoAtEnd(finding: object, { user, index } = marks.current): Promise<never> {
    marks.request(user, running.facts?.users?.indexOf(user) ?? 0, index)
    return this.undo({ atEnd: finding })
  },

  /** Asks the node to undo the current request. It never resolves, because the node kills this process. */
  undo(note: object): Promise<never> {
    // The next run does not repeat the warnings of late writes.
    flushWarnings()
    const text = JSON.stringify(note)
    writeFileSync(TO_NODE, `undo - ${Buffer.byteLength(text)}\n${text}`)
    return new Promise(() => setInterval(() => {}, 1000))
  }
}
