/** Has the node take back what a failed request has written. protocols/retries.md specifies it. */
import { writeFileSync } from 'node:fs'
import { marks } from '../sdk/node/marks.js'
import { flushWarnings } from './program.js'

/** The descriptor of a resident program's frames to the node. */
const TO_NODE = 4

export const CANNOT_UNDO = 'and nodes before wire version 7 cannot undo its writes alone'

/** The adapters' way to the node's retries. */
export const retries = {
  /** False in a network that is below wire version 7. */
  get areOffered(): boolean {
    return marks.facts.undone !== undefined
  },

  /** What the adapter has noted when the current request failed in an earlier run of this execution. */
  noted<Note>(): Note | undefined {
    const { user, index } = marks.current
    const found = marks.facts.undone?.findLast((each) => each.user === user && each.index === index)
    return found && (JSON.parse(Buffer.from(found.note, 'base64').toString()) as Note)
  },

  /** The node ends all processes, rolls the state back, and runs the execution again. */
  undo(note: object): Promise<never> {
    // A late write of an earlier ledger is taken back too, and the operator must hear of it.
    flushWarnings()
    const text = JSON.stringify(note)
    writeFileSync(TO_NODE, `undo - ${Buffer.byteLength(text)}\n${text}`)
    return new Promise(() => setInterval(() => {}, 1000))
  }
}
