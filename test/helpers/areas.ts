/**
 * Which slow tests concern which files, for `npm run test:changed`. The table is a guess that saves time while working.
 * `.ci/run` runs all tests, and a file of no area does so too.
 */

interface Area {
  /** Beginnings of paths. */
  files: string[]
  /** Beginnings of paths below test/. */
  tests: string[]
}

const inProcess = (names: string): string[] => names.split(' ').map((name) => `process/${name}`)

export const AREAS: Area[] = [
  {
    files: ['docs/', 'README.md', 'CONTRIBUTING.md', 'SECURITY.md'],
    tests: [
      'unit/samples',
      'netns/tutorial',
      ...inProcess('manual web-application caddy procedures-small installed-package')
    ]
  },
  { files: ['protocols/', '.github/', '.ci/', 'LICENSE', 'scripts/bench/'], tests: [] },
  { files: ['templates/', 'examples/'], tests: inProcess('templates examples market new-project web-application') },
  {
    files: ['src/consensus/', 'test/sim/'],
    tests: ['sim/', 'unit/consensus/', ...inProcess('agreement crashes histories lost- rolling-update')]
  },
  {
    files: ['src/network/'],
    tests: ['netns/', 'unit/network/', ...inProcess('peers join closed-network malicious-peer floods rolling-update')]
  },
  {
    files: ['src/users/', 'src/mempool/', 'src/client/'],
    tests: [
      ...['sim/whole/', 'unit/users/', 'unit/client/', 'unit/events/', 'unit/receipts/', 'libraries/python-client'],
      ...inProcess('http events reads receipts signed- outcomes overload moving-user hotpocket- old-client bundlers')
    ]
  },
  {
    files: ['src/sdk/'],
    tests: ['libraries/', 'unit/sdk/', ...inProcess('sdk templates resident files old-librar histories adapters')]
  },
  {
    files: ['src/adapters/', 'test/gallery/', 'test/differential/'],
    tests: ['unit/adapters/', ...inProcess('adapt old-adapters agreed-world world-probes differential gallery check')]
  },
  {
    files: ['src/native/'],
    tests: [
      'unit/adapters/',
      'unit/contract/',
      ...inProcess('native agreed-world world-probes sandbox standing- check')
    ]
  },
  {
    files: ['src/debug/', 'src/compare/'],
    tests: ['unit/debug/', ...inProcess('check replay differences dry-run adapted-life')]
  },
  { files: ['src/query/'], tests: inProcess('query dry-run') },
  { files: ['src/backup/'], tests: ['unit/backup/', ...inProcess('recovery releases histories procedures-small')] },
  {
    files: ['src/console/', 'src/logs/', 'src/admin/', 'src/operator/'],
    tests: [
      'unit/admin/',
      'unit/operator/',
      ...inProcess('monitoring operat health peers membership recovery releases')
    ]
  },
  {
    files: ['src/cli/'],
    tests: [
      'unit/cli/',
      ...inProcess('devnet operat new- rollout programs query join check.test manual service pipes receipt-page')
    ]
  },
  { files: ['test/chaos/'], tests: ['unit/chaos/', ...inProcess('chaos histories')] }
]

/** Returns those of `testFiles` that concern the changed files. */
export function chooseTests(changed: readonly string[], testFiles: readonly string[]): string[] {
  const beginnings = changed.flatMap((file) => {
    if (file.endsWith('.test.ts')) return [file]
    const area = AREAS.find(({ files }) => files.some((start) => file.startsWith(start)))
    return (area?.tests ?? ['']).map((start) => `test/${start}`)
  })
  return testFiles.filter((file) => beginnings.some((start) => file.startsWith(start)))
}
