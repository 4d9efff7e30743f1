import { BaseSequencer, type TestSpecification } from 'vitest/node'

/** Real nodes come first also because they leave the program's compile cache, with which later commands start sooner. */
const PROJECTS = ['long', 'alone', 'process', 'sources', 'libraries', 'isolated', 'shared']

/** A fresh clone has no durations on record, and vitest's guess by file size would start these files late. */
const SLOW = [
  /long\/\w+\/(old-library-tests|containers|all-releases|absence|rolling-update|procedures|change-nodejs|whole-restore)/,
  /long\/\w+\/(accidents|histories|life|gallery|month-end|nat|slowest-link|sqlite-builds|stays-closed|templates|webhooks)\.test/,
  /long\/\w+\/(root|check-settings|restic|offsite-backups|bundlers|web-firms|deployment|backups)\.test/,
  /process\/(releases|rolling-update|histories)\.test/,
  /test\/(sim|fuzz|smoke|libraries)\//,
  /integration\/engine\/(ledger\/crash|state\/crash\/kill)\.test/,
  /integration\/(contract\/(resident|ways)|adapters\/world|operator\/backup\/backup)\.test/,
  // These files mostly wait for timeouts, which costs nothing while the files above keep the cores busy.
  /integration\/(samples|network\/(hello|relays|admission|duplicate-keys|silence))\.test/
]

const isSlow = ({ moduleId }: TestSpecification): boolean => SLOW.some((pattern) => pattern.test(moduleId))
const rankOf = ({ project }: TestSpecification): number => PROJECTS.indexOf(project.name)

/** Starts the slow projects first, and their slow files, so that no core idles while a last long file runs. */
export class SlowestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    // A worker is reused only while the files of one project follow each other.
    return (await super.sort(files)).sort((a, b) => rankOf(a) - rankOf(b) || Number(isSlow(b)) - Number(isSlow(a)))
  }
}
