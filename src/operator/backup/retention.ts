/**
 * Decides which old backups are spared, for a folder, a destination of rclone and a restic repository alike.
 *
 * A newer backup need not hold more. After a quick restore or a join, it lacks old ledgers. After the restore of an old
 * backup, or in a new directory, it lacks recent ones. To spare every backup that has any of them would fill the disk.
 * So besides the newest backups, the one that has most of what they lack is spared, and a backup without the key
 * displaces none that has it.
 * One is not enough while the node awaits old ledgers: after two quick restores, two backups each hold a part of them.
 *
 * Ledgers that the node has pruned on purpose are not lacking. Ledgers are compared by the backups' labels, and
 * a whole backup is read only if the decision rests on it, which on an ordinary night it does not.
 * A backup without a label cannot be compared, and always stays. So does one that ends outside the node's chain,
 * because no peer will bring its ledgers back, and labels cannot show whether two such backups are of one chain.
 */
import { countLedgers, describeRanges, type KeptRange, subtractRanges } from '../../storage/ledger/index.ts'
import type { BackupResult } from '../admin-api/operations.ts'
import { formatLabel, LACKS, parseHashes, parseLabel, parsePair } from './label.ts'
import { readMark } from './names.ts'

export type Contents = Pick<
  BackupResult,
  'ledgers' | 'awaitedBefore' | 'lacksProgram' | 'lacksFiles' | 'originalProgram' | 'secrets'
>

/** The backup to which others give way. */
export interface Successor extends Contents {
  name: string
  holdsKeys: boolean
  /** It is not written yet. */
  mayFail?: boolean
}

export interface Place {
  /** Looks in the node's own chain. */
  findLedger(seq: number): Promise<{ hash: string } | null>
  holdsKey(name: string): boolean | Promise<boolean>
  /** Returns '' if the backup has no label, and null if it cannot be read. */
  readLabel(name: string): Promise<string | null>
  /** True if the backup reads back whole. */
  isGood(name: string): Promise<boolean>
}

const UNLABELLED = 'it has no label that says which ledgers it has: delete it by hand once you do not need it'
const OFF_CHAIN =
  'this node lacks its last ledger, so it may be of an abandoned chain: delete it by hand once you do not need it'
const OTHER_PROGRAM =
  'files of the original program have changed or vanished since: if that is intended, delete it by hand'
const LOST_SECRET =
  "it has a private file or an integration's key that the newer backups lack, or another recipient: if that is intended, delete it by hand"
const OTHER_CONTENT =
  'a private file or the original program has other contents since: if that is intended, delete it by hand'
/** A contract may keep renaming its private files, which must not fill the disk with backups. */
const FOR_SECRETS_MAX = 4

/** Reading a backup takes long, and the rule may ask about one several times. */
export function askOnce<T>(ask: (name: string) => Promise<T>): (name: string) => Promise<T> {
  const answers = new Map<string, Promise<T>>()
  return (name) => answers.getOrInsertComputed(name, ask)
}

/**
 * Returns those of the `outdated` backups that must stay, each with the reason. Both lists begin with the newest.
 *
 * @param newest the backups that stay anyway, besides `made`
 */
export async function findSpared(
  made: Successor,
  newest: string[],
  outdated: string[],
  place: Place
): Promise<Map<string, string>> {
  if (made.lacksProgram) return new Map(outdated.map((name) => [name, 'the new backup lacks the program']))
  const spared = new Map<string, string>()
  if (outdated.length === 0) return spared
  const spare = (name: string | undefined, reason: string) => {
    if (name !== undefined && outdated.includes(name)) spared.set(name, reason)
  }
  const all = [...newest, ...outdated]
  const ranges = new Map([[made.name, made.ledgers ? parseLabel(formatLabel(made.ledgers.ranges)) : null]])
  const ofOtherProgram: { name: string; bytes: number }[] = []
  const secrets = new Map<string, string[]>()
  const sums = new Map<string, Map<string, string>>()
  const complete: string[] = []
  for (const name of all) {
    const label = await place.readLabel(name)
    if (label !== null && !label.endsWith(LACKS)) complete.push(name)
    // An unencrypted backup opens for all former recipients.
    const recipients = made.secrets?.for.length ? parseHashes('for', label ?? '') : []
    secrets.set(name, [...recipients, ...parseHashes('has', label ?? '')])
    sums.set(name, pairUp(parseHashes('sum', label ?? '')))
    const outline = parsePair('bin', label ?? '')
    if (outline && made.originalProgram && outline.digest !== made.originalProgram.digest)
      ofOtherProgram.push({ name, bytes: outline.count })
    if (label === null) spare(name, 'it could not be read, and may have ledgers that the newer backups lack')
    else if (parseLabel(label) === null) spare(name, UNLABELLED)
    else if ((await endsOffChain(made, label, place)) && (await place.isGood(name))) spare(name, OFF_CHAIN)
    else ranges.set(name, parseLabel(label))
  }
  const isUsable = async (name: string) => (await place.holdsKey(name)) && place.isGood(name)
  if (made.lacksFiles || (made.mayFail && made.holdsKeys))
    spare(await findFirst(complete, isUsable), 'it is the newest backup that lacks no files of the node')
  if (!made.holdsKeys) {
    for (const name of outdated)
      if (await place.holdsKey(name)) spare(name, "it has the node's key, which the new one lacks")
  } else if (made.mayFail) {
    spare(await findFirst(all, isUsable), "it is the newest backup with the node's key")
  }

  // If only damaged backups have what is lacking, one of them is still better than none.
  const pick = async (ranked: string[]) => (await findFirst(ranked, place.isGood)) ?? ranked[0]
  // The last change of bin/ may be a loss, and so may each of several in a row.
  if (ofOtherProgram.some(({ name }) => outdated.includes(name)))
    for (const ranked of [ofOtherProgram, ofOtherProgram.toSorted((a, b) => b.bytes - a.bytes)])
      spare(await pick(ranked.map(({ name }) => name)), OTHER_PROGRAM)
  // A node of release 0.12 lists none.
  if (made.secrets !== undefined) {
    const contents = pairUp(made.secrets.sum ?? [])
    const present = [...made.secrets.for, ...made.secrets.has, ...contents.values()]
    for (const name of await findLastHolders(present, secrets, outdated, pick))
      if (!spared.has(name)) spare(name, LOST_SECRET)
    for (const name of await findBeforeChanges(contents, sums, outdated, pick))
      if (!spared.has(name)) spare(name, OTHER_CONTENT)
  }
  const kept = [made.name]
  const extraOf = (name: string) => findExtra(made, ranges, kept, name)
  const adds = (name: string) => extraOf(name).answers.length > 0
  if (outdated.some(adds))
    for (const name of [...newest, ...spared.keys()]) if (adds(name) && (await place.isGood(name))) kept.push(name)
  const mark = readMark(made.name)
  const hasAwaited = (name: string) => readMark(name) < mark && extraOf(name).answers.some(({ first }) => first < mark)
  for (let left = outdated.filter(adds); left.length > 0; left = left.filter(hasAwaited)) {
    const best = (await pick(rank(left, extraOf))) as string
    const { ledgers } = extraOf(best)
    const what = ledgers.length > 0 ? `has the ledgers ${describeRanges(ledgers)}` : 'may have old answers and events'
    spare(best, `it ${what}, which the newer backups lack`)
    kept.push(best)
  }
  return spared
}

/** True if the node has another ledger in place of a backup's last one, or has not come so far. */
async function endsOffChain({ ledgers }: Successor, label: string, place: Place): Promise<boolean> {
  const end = parsePair('end', label)
  if (!end?.count) return false
  const range = ledgers?.ranges.find(({ last }) => end.count <= last)
  if (range === undefined) return true
  return range.first <= end.count && !(await place.findLedger(end.count).catch(() => null))?.hash.startsWith(end.digest)
}

/**
 * Returns the newest good backup for each secret that the new one lacks and an outdated one has.
 *
 * @param secrets those of each older backup, beginning with the newest backup
 */
async function findLastHolders(
  present: string[],
  secrets: Map<string, string[]>,
  outdated: string[],
  pick: (ranked: string[]) => Promise<string | undefined>
): Promise<string[]> {
  const saved = new Set(present)
  // The likeliest secrets come first in a label. Among equals, the earlier loss wins, so that later ones never displace it.
  const lost = outdated
    .toReversed()
    .flatMap((name) => secrets.get(name)?.map((hash, place) => ({ hash, place })) ?? [])
    .sort((a, b) => a.place - b.place)
  const holders: string[] = []
  for (const { hash } of lost) {
    if (saved.has(hash) || holders.length === FOR_SECRETS_MAX) continue
    const holder = (await pick([...secrets.keys()].filter((name) => secrets.get(name)?.includes(hash)))) as string
    for (const each of secrets.get(holder) ?? []) saved.add(each)
    if (outdated.includes(holder)) holders.push(holder)
  }
  return holders
}

const pairUp = (hashes: string[]): Map<string, string> =>
  new Map(hashes.flatMap((hash, at) => (at % 2 === 0 ? [[hash, hashes[at + 1] ?? '']] : [])))

/**
 * Returns the last good backup from before the latest change of each file. For a file that changes every day, that is
 * among the newest anyway.
 *
 * @param sums the contents by file in each older backup, beginning with the newest backup
 */
async function findBeforeChanges(
  contents: Map<string, string>,
  sums: Map<string, Map<string, string>>,
  outdated: string[],
  pick: (ranked: string[]) => Promise<string | undefined>
): Promise<string[]> {
  const holders = new Set<string>()
  for (const [file, content] of contents) {
    const differing = [...sums].flatMap(([name, files]) => ((files.get(file) ?? content) === content ? [] : [name]))
    if (!differing.some((name) => outdated.includes(name)) || holders.size === FOR_SECRETS_MAX) continue
    const holder = (await pick(differing)) as string
    if (outdated.includes(holder)) holders.add(holder)
  }
  return [...holders]
}

export const describeSpared = (spared: Map<string, string>, show: (name: string) => string): string[] =>
  [...spared].map(([name, reason]) => `${show(name)} is kept, because ${reason}`)

const byMark = (a: string, b: string): number => readMark(a) - readMark(b)

/**
 * Returns the ledgers that a backup adds to the `kept` ones, and those whose answers it may add, which include the former.
 * No label says which answers are missing, but a backup with a lower mark may have more of them.
 */
function findExtra(
  { ledgers }: Successor,
  ranges: Map<string, KeptRange[] | null>,
  kept: string[],
  name: string
): Record<'ledgers' | 'answers', KeptRange[]> {
  const wanted = subtractRanges(ranges.get(name) ?? [], [{ first: 0, last: (ledgers?.prunedBefore ?? 1) - 1 }])
  const beyond = (others: string[]) =>
    others.reduce((left, each) => subtractRanges(left, ranges.get(each) ?? []), wanted)
  const asFull = kept.filter((each) => !ledgers?.lacksOutputs || byMark(each, name) <= 0)
  return { ledgers: beyond(kept), answers: beyond(asFull) }
}

/** Puts the backup that adds most first. Equal ones keep their order. */
function rank(names: string[], extraOf: (name: string) => ReturnType<typeof findExtra>): string[] {
  return names
    .map((name) => ({ name, ...extraOf(name) }))
    .sort(
      (a, b) =>
        countLedgers(b.ledgers) - countLedgers(a.ledgers) ||
        byMark(a.name, b.name) ||
        countLedgers(b.answers) - countLedgers(a.answers)
    )
    .map(({ name }) => name)
}

async function findFirst(names: string[], isMeant: (name: string) => Promise<boolean>): Promise<string | undefined> {
  for (const name of names) if (await isMeant(name)) return name
  return undefined
}
