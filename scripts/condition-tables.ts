/** Writes the tables of docs/troubleshooting.md from the catalogue of conditions. */
import { type Entry, SECTIONS } from '../src/operator/diagnosis/catalogue.js'

export const TROUBLESHOOTING = new URL('../docs/troubleshooting.md', import.meta.url)

const MARK =
  '<!-- Generated from here on: edit src/operator/diagnosis/catalogue.ts, and run `npm run generate:docs`. -->'

/** Turns a terminal's references to the manual into links, which a test follows. */
const format = (text: string): string =>
  text
    .replace(/(?:"([^"]+)" in )?docs\/([\w/-]+\.md)/g, (_, heading: string | undefined, page: string) =>
      heading === undefined
        ? `[${page}](${page})`
        : `[${heading}](${page}#${heading
            .toLowerCase()
            .replace(/[^\w -]/g, '')
            .replaceAll(' ', '-')})`
    )
    .replace(/^[a-z]/, (letter) => letter.toUpperCase())

/** `status` prints the remedy, so a row has only its link to a procedure. */
function formatRow([code, { summary, remedy, onDemand }]: [string, Entry]): string {
  const link = /\[[^\]]+\]\([^)]+\)/.exec(format(remedy))?.[0]
  return `| \`${code}\`${onDemand ? ' †' : ''} | ${format(summary)}${link ? `. See ${link}` : ''} |`
}

export function withConditionTables(page: string): string {
  const tables = Object.entries(SECTIONS).map(([title, entries]) =>
    [`### ${title}`, '', '| Code | Meaning |', '|---|---|', ...Object.entries(entries).map(formatRow)].join('\n')
  )
  return `${page.split(MARK)[0]}${[MARK, ...tables].join('\n\n')}\n`
}
