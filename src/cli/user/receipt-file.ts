import { type FileHandle, open } from 'node:fs/promises'
import { messageOf } from '../../base/util/thrown.js'
import type { Receipt } from '../../client/node.js'
import { CliError, EXIT } from '../errors.js'
import { STDIO } from '../named-file.js'
import { formatJson, printLine } from '../terminal/output.js'

/**
 * The file of `client --receipt`, with one receipt in each line. A receipt proves a request's answer to third parties.
 * The file's old content is replaced only when the first receipt arrives.
 */
export class ReceiptFile {
  #isEmptied = false

  private constructor(
    private readonly path: string,
    /** Null for standard output. */
    private readonly file: FileHandle | null
  ) {}

  /** Opens the file before any request is sent, so that a wrong path costs no receipt. */
  static async open(path: string): Promise<ReceiptFile> {
    try {
      return new ReceiptFile(path, path === STDIO ? null : await open(path, 'a', 0o600))
    } catch (error) {
      throw new CliError(`the node was not asked, because ${path} cannot be written: ${messageOf(error)}`)
    }
  }

  async add(receipt: Receipt): Promise<void> {
    if (this.file === null) return printLine(formatJson(receipt))
    try {
      if (!this.#isEmptied && (await this.file.stat()).isFile()) await this.file.truncate()
      this.#isEmptied = true
      await this.file.appendFile(`${JSON.stringify(receipt)}\n`)
    } catch (error) {
      const why = `its receipt cannot be written to ${this.path}: ${messageOf(error)}`
      throw new CliError(`the request has run, but ${why}`, EXIT.inDoubt)
    }
  }

  async close(): Promise<void> {
    await this.file?.close()
  }
}
