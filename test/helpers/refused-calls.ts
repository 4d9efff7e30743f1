/** A program that makes the calls which the filter of system-errors.test.ts refuses, and prints what became of them. */
import fs from 'node:fs'
import { join } from 'node:path'
import { acquireNodeLock } from '../../src/base/system/directory-lock.ts'
import { messageOf } from '../../src/base/util/thrown.ts'
import { TempFiles } from '../../src/contract/temp-files.ts'

const dir = process.argv[2] as string
const file = await fs.promises.open(join(dir, 'file'), 'w')
// Node.js words the errors of synchronous and of asynchronous calls differently.
const calls = [async () => fs.fchmodSync(file.fd, 0o600), () => file.chmod(0o600)]
const errors = await Promise.all(
  calls.map((call) => call().catch((error: Error) => ({ ...error, message: error.message })))
)
await file.close()
const lock = await acquireNodeLock(dir).catch(messageOf)
const tempFileLinks = fs.fstatSync(new TempFiles(dir).openAppend()).nlink
process.stdout.write(JSON.stringify({ errors, lock, tempFileLinks }))
