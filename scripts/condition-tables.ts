/** Writes the table of codes in docs/troubleshooting.md from the catalogue of conditions. */
import { type Entry, SECTIONS } from '../src/operator/diagnosis/catalogue.ts'
import { blocks, table } from './reference/markdown.ts'

export const TROUBLESHOOTING = new URL('../docs/troubleshooting.md', import.meta.url)

const MARK =
  '<!-- Generated from here on: edit src/operator/diagnosis/catalogue.ts, and run `npm run generate:docs`. -->'

/** Turns a terminal's references to the manual into links, which a test follows. */
const format = (text: string): string =>
  text.replace(/(?:"([^"]+)" in )?docs\/([\w/-]+\.md)/g, (_, heading: string | undefined, page: string) =>
    heading === undefined
      ? `[${page}](${page})`
      : `[${heading}](${page}#${heading
          .toLowerCase()
          .replace(/[^\w -]/g, '')
          .replaceAll(' ', '-')})`
  )

/** `status` and errors explain each condition, so the page has only its link to a procedure. */
function formatCode([code, { remedy }]: [string, Entry]): string {
  const guide = code.endsWith('-near')
    ? 'reference/operation.md#growth-limits'
    : /\]\(([^)]+)\)/.exec(format(remedy))?.[1]
  return guide === undefined ? `\`${code}\`` : `[\`${code}\`](${guide})`
}

export function withConditionTables(page: string): string {
  const sections = Object.entries(SECTIONS).map(([title, entries]) => ({
    title,
    entries: Object.entries<Entry>(entries)
  }))
  const rows = sections.map(({ title, entries }) => [
    title,
    entries
      .filter(([, { onDemand }]) => !onDemand)
      .map(formatCode)
      .join(', ')
  ])
  const onDemand = sections.flatMap(({ entries }) => entries.filter(([, { onDemand }]) => onDemand)).map(formatCode)
  const rest = `These raise no alert, and \`status\` misses some, so run \`doctor\`: ${onDemand.join(', ')}.`
  return `${page.split(MARK)[0]}${blocks(MARK, table(['Area', 'Codes'], rows), rest)}\n`
}
