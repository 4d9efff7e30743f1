// Joins the files of src/sdk/go into one, because `init` copies the library into projects.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'

const FOLDER = 'src/sdk/go'
/** The reference of the library lists the declarations in this order. */
const PARTS = [
  'hp',
  'json',
  'losses',
  'request',
  'tree',
  'key_files',
  'state',
  'party_line',
  'median',
  'frames',
  'ledger',
  'jobs',
  'job_pace',
  'step_tokens',
  'migrations',
  'execution',
  'interfaces'
]
const HEAD = /^(.*?)package hp\n\n(?:import \(\n(.*?)\)\n\n)?/s

const forgotten = readdirSync(FOLDER).find((name) => !PARTS.includes(name.replace(/\.go$/, '')))
if (forgotten !== undefined) throw new Error(`${FOLDER}/${forgotten} is not among the parts of the library`)

const parts = PARTS.map((name) => {
  const source = readFileSync(`${FOLDER}/${name}.go`, 'utf8')
  const [head, comment, imports = ''] = HEAD.exec(source)
  return { comment, imports: imports.match(/.+\n/g) ?? [], body: source.slice(head.length) }
})
const imports = [...new Set(parts.flatMap((part) => part.imports))].sort().join('')
const bodies = parts.map(({ body }) => body).join('\n')
mkdirSync('dist/sdk', { recursive: true })
writeFileSync('dist/sdk/hp.go', `${parts[0].comment}package hp\n\nimport (\n${imports})\n\n${bodies}`)
