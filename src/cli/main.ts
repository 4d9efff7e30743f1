#!/usr/bin/env node
import { errorCodeOf, messageOf } from '../base/thrown.js'
import { EXIT, lostOutput } from './errors.js'
import { exitNow } from './start/exit.js'
import { runProgram } from './start/run-program.js'

/** Ends the process once what was written to a pipe has left it. */
function exitWith(code: number): void {
  process.exitCode = code
  process.stdout.write('', () => {
    // It failed in this very turn of the loop, and the event would come too late.
    const { errored } = process.stdout
    if (errored) process.stdout.emit('error', errored)
    process.stderr.write('', () => exitNow(code))
  })
}

// `hp-p2p ... | head` closes stdout early, which is no failure; what nobody reads of stderr is lost.
process.stderr.on('error', () => {})
process.stdout.on('error', (error) => {
  if (errorCodeOf(error) === 'EPIPE') process.exit(lostOutput.exitCode ?? EXIT.ok)
  process.stderr.write(`hp-p2p: the output cannot be written (${messageOf(error)})\n`)
  process.exit(lostOutput.exitCode ?? EXIT.failed)
})

// Not awaited: the program is also bundled as a script, which cannot wait at its top level.
void runProgram(process.argv.slice(2)).then(exitWith)
