import { layers } from './folders.cjs'

const GENERATED = /(<!-- Generated table of `([\w/-]+)`.*?-->\n).*?(<!-- End of generated)/gs

/** The page that has the table of a folder's subfolders. */
function pageOf(folder: string): string {
  return folder === 'src' ? 'docs/development/architecture.md' : `${folder.split('/', 2).join('/')}/README.md`
}

/** The pages with such tables, as paths in the repository. */
export const FOLDER_PAGES: string[] = [...new Set(Object.keys(layers).map(pageOf))]

function tableOf(folder: string): string {
  const jobs = layers[folder]?.jobs
  if (jobs === undefined) throw new Error(`scripts/folders.cjs has no layers for ${folder}`)
  const rows = Object.entries(jobs).map(([name, job]) => `| \`${folder}/${name}\` | ${job} |\n`)
  return `| Folder | Job |\n|---|---|\n${rows.join('')}`
}

/** Returns the text of one of `FOLDER_PAGES` with the current table between each pair of markers. */
export function withFolderTables(page: string, text: string): string {
  const marked = [...text.matchAll(GENERATED)].map(([, , folder]) => folder)
  const missing = Object.keys(layers).find((folder) => pageOf(folder) === page && !marked.includes(folder))
  if (missing !== undefined) throw new Error(`${page} has no markers for the table of ${missing}`)
  return text.replace(
    GENERATED,
    (_all, start: string, folder: string, end: string) => `${start}\n${tableOf(folder)}\n${end}`
  )
}
