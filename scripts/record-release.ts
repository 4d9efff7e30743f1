/**
 * Records this version's public interface, against which later versions are tested:
 * `npx tsx scripts/record-release.ts DIR > surface.json`, where DIR is a running network of `devnet --dir`.
 * test/fixtures/releases/README.md says more.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fillIn, QUESTIONS, readPlace, sendRequest } from '../test/helpers/admin-questions.js'
import { type RecordedAnswer, readSurface, shapeOf } from '../test/helpers/surface.js'

const [dir] = process.argv.slice(2)
if (dir === undefined) throw new Error('name the directory of a running network')
const outDir = await mkdtemp(join(tmpdir(), 'hp-record-'))
const place = await readPlace(dir, outDir)
const answers: RecordedAnswer[] = []
for (const question of QUESTIONS) {
  answers.push({ ...question, shape: shapeOf(await sendRequest(join(dir, 'node1'), fillIn(question, place))) })
}
await rm(outDir, { recursive: true })
process.stdout.write(`${JSON.stringify({ ...readSurface(), answers }, null, 1)}\n`)
