#!/usr/bin/env node
/** The entry point of the bundled program: runs one command line, and exits once its output is flushed. */
import { basename } from 'node:path'
import { keepWakingThreadPool } from '../base/system/wake-thread-pool.ts'
import { errorCodeOf, messageOf } from '../base/util/thrown.ts'
import { EXIT, lostOutput } from './errors.ts'
import { exitNow } from './start/exit.ts'
import { runProgram } from './start/run-program.ts'
import { queueOutput } from './terminal/output-queue.ts'

/** Exits once stdout and stderr are flushed, because writes to a pipe may still be pending. */
function exitWith(code: number): void {
  process.exitCode = code
  process.stdout.write('', () => {
    // If the write failed in this turn of the event loop, its 'error' event would come only after the exit.
    const { errored } = process.stdout
    if (errored) process.stdout.emit('error', errored)
    process.stderr.write('', () => exitNow(code))
  })
}

keepWakingThreadPool()

const command = process.argv[2]
if (command === 'run' || command === 'join') queueOutput({ printsResults: false })
if (command === 'dev' || command === 'devnet') queueOutput({ printsResults: true })

// `hp-p2p ... | head` closes stdout early, which is not a failure. Errors on stderr cannot be reported anywhere.
process.stderr.on('error', () => {})
process.stdout.on('error', (error) => {
  if (errorCodeOf(error) === 'EPIPE') exitNow(lostOutput.exitCode ?? EXIT.ok)
  process.stderr.write(`hp-p2p: the output cannot be written (${messageOf(error)})\n`)
  process.exit(lostOutput.exitCode ?? EXIT.failed)
})

// Not awaited: the program is also bundled as a script, which cannot wait at its top level.
void runProgram(process.argv.slice(2), basename(process.argv[1] ?? '')).then(exitWith)
