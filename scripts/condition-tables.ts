/** Writes the tables of docs/troubleshooting.md from the catalogue of conditions. */
import { type Entry, SECTIONS } from '../src/operator/diagnosis/catalogue.ts'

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

/** `status` and `doctor` explain each condition. The page explains those that reach somebody as an alert or an error. */
const isExplained = ([code, { severity, breaks = [], onDemand }]: [string, Entry]): boolean =>
  !onDemand && !isNearLimit(code) && (severity !== 'note' || breaks.length > 0)
const isNearLimit = (code: string): boolean => code.endsWith('-near')

/** `status` prints the remedy, so a row has only its link to a procedure. */
function formatRow([code, { summary, remedy }]: [string, Entry]): string {
  const link = /\[[^\]]+\]\([^)]+\)/.exec(format(remedy))?.[0]
  return `| \`${code}\` | ${format(summary)}${link ? `. See ${link}` : ''} |`
}

export function withConditionTables(page: string): string {
  const tables = Object.entries(SECTIONS).flatMap(([title, entries]) => {
    const rows = Object.entries<Entry>(entries).filter(isExplained).map(formatRow)
    return rows.length === 0 ? [] : [`### ${title}`, '', '| Code | Meaning |', '|---|---|', ...rows].join('\n')
  })
  const rest = Object.values(SECTIONS).flatMap((entries) =>
    Object.entries<Entry>(entries).filter((each) => !isExplained(each))
  )
  const list = (isListed: (code: string, entry: Entry) => boolean | undefined) =>
    rest.flatMap(([code, entry]) => (isListed(code, entry) ? `\`${code}\`` : [])).join(', ')
  const others = [
    '### Other conditions',
    `These warn of [a growth limit](reference/operation.md#growth-limits): ${list(isNearLimit)}.`,
    `These are usually only notes: ${list((code, { onDemand }) => !onDemand && !isNearLimit(code))}.`,
    `These raise no alert, and \`status\` misses some, so run \`doctor\`: ${list((_, { onDemand }) => onDemand)}.`
  ]
  return `${page.split(MARK)[0]}${[MARK, ...tables, ...others].join('\n\n')}\n`
}
