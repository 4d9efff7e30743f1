import { BaseSequencer, type TestSpecification } from 'vitest/node'

/** A fresh clone has no durations on record, and vitest's guess by file size would start these files late. */
const SLOW = [
  /process\/(crashes|recovery|chaos|malicious-peer|examples|agreement|join|moving-user|disk-room)\.test/,
  /process\/(rolling-update|rollout|templates|sdk|check|replay|monitoring|hotpocket-clients)\.test/,
  /process\/(lost-journal|scripted-user|contracts|alone)\.test/,
  /test\/(sim|fuzz|smoke)\//,
  /unit\/(ledger\/crash|state\/(sizes|crash\/kill|disk-full|cut-sync\.property|network-copy))\.test/,
  // These files mostly wait for timeouts, which costs nothing while the files above keep the cores busy.
  /unit\/(samples|network\/(hello|admission|duplicate-keys|backoff|silence))\.test/
]

const isSlow = ({ moduleId }: TestSpecification): boolean => SLOW.some((pattern) => pattern.test(moduleId))

/** The few files of the NAT lab mostly wait for timeouts, and would leave a core idle at the end. */
const isLab = ({ project }: TestSpecification): boolean => project.name === 'netns'

/** Starts each project's slow files first, so that no core idles while a last long file runs. */
export class SlowestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    // A worker is reused only while the files of one project follow each other.
    return (await super.sort(files)).sort(
      (a, b) =>
        Number(isLab(b)) - Number(isLab(a)) ||
        b.project.name.localeCompare(a.project.name) ||
        Number(isSlow(b)) - Number(isSlow(a))
    )
  }
}
