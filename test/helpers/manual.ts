import { readFileSync } from 'node:fs'
import { expect } from 'vitest'
import { callCli } from './call-cli.ts'
import type { CliResult } from './cli.ts'

/** What stands for the words of a printed command. A list repeats the command's directory, as several operators would. */
export type Words = Record<string, string | string[]>

const PAGES = ['docs/operation.md', 'docs/recovery.md', 'docs/reference/recovery.md']

/** A section of the manual. A test takes its steps through this, so that it fails when the manual says something else. */
export class Section {
  readonly #text: string

  constructor(heading: string) {
    const sections = PAGES.flatMap((page) =>
      readFileSync(new URL(`../../${page}`, import.meta.url), 'utf8').split(/^## /m)
    )
    const text = sections.find((section) => section.startsWith(`${heading}\n`))
    if (text === undefined) throw new Error(`The manual has no section "${heading}"`)
    this.#text = text
  }

  /** Checks the words of a step that the test carries out by itself. */
  says(words: string): void {
    expect(this.#text.replaceAll('\n', ' ')).toContain(words)
  }

  /** Runs a printed command, whatever its outcome. */
  attempt(command: string, words: Words, ...more: string[]): Promise<CliResult> {
    this.says(command)
    const args = (command.match(/<[^>]+>|\S+/g) ?? []).slice(1).flatMap((word) => words[word] ?? word)
    return callCli([...args, ...more])
  }

  /** Runs a printed command that must succeed, and returns its output. */
  async run(command: string, words: Words, ...more: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.attempt(command, words, ...more)
    expect(code, `${command}\n${stdout}${stderr}`).toBe(0)
    return stdout
  }
}
