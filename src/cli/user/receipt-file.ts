import { type FileHandle, open, realpath, rename, stat } from 'node:fs/promises'
import { errorCodeOf, messageOf } from '../../base/util/thrown.ts'
import type { Receipt } from '../../client/node.ts'
import { CliError } from '../errors.ts'
import { STDIO } from '../named-file.ts'
import { formatJson, printLine, printNote } from '../terminal/output.ts'

/**
 * The file of `client --receipt`, with one receipt in each line. A receipt proves a request's answer to third parties.
 * The file holds only this command's receipts, so that an earlier proof cannot pass for that of a request that failed.
 */
export class ReceiptFile {
  private readonly path: string
  /** Null for standard output. */
  private readonly file: FileHandle | null

  private constructor(path: string, file: FileHandle | null) {
    this.path = path
    this.file = file
  }

  /** Opens the file before any request is sent, so that a wrong path costs no receipt. */
  static async open(path: string): Promise<ReceiptFile> {
    try {
      if (path === STDIO) return new ReceiptFile(path, null)
      await keepEarlier(path)
      return new ReceiptFile(path, await open(path, 'a', 0o600))
    } catch (error) {
      throw new CliError(`the node was not asked, because ${path} cannot be written: ${messageOf(error)}`)
    }
  }

  async add(receipt: Receipt): Promise<void> {
    if (this.file === null) return printLine(formatJson(receipt))
    try {
      await this.file.appendFile(`${JSON.stringify(receipt)}\n`)
    } catch (error) {
      const why = `its receipt cannot be written to ${this.path}: ${messageOf(error)}`
      throw new CliError(`the request has run, but ${why}`)
    }
  }

  async close(): Promise<void> {
    await this.file?.close()
  }
}

/** Renames a file that has content to the first free name of PATH.1, PATH.2 and so on. It may hold the only proof. */
async function keepEarlier(path: string): Promise<void> {
  const found = await stat(path).catch(() => null)
  if (found === null || !found.isFile() || found.size === 0) return
  const real = await realpath(path)
  for (let number = 1; ; number++) {
    const kept = `${real}.${number}`
    try {
      // A rename would replace a file, so the name is reserved first.
      await (await open(kept, 'wx', 0o600)).close()
    } catch (error) {
      if (errorCodeOf(error) === 'EEXIST') continue
      throw error
    }
    await rename(real, kept)
    return printNote(`hp-p2p: the earlier content of ${path} is kept as ${kept}`)
  }
}
