import type { UnitMutant } from './unit-mutants.js'

const RULE = 'test/unit/node/fetch.test.ts'
const SCENES = 'test/unit/node/slow-sources.test.ts'
const HELD = 'test/unit/node/held-catch-up.test.ts'
const CHOICE = 'test/unit/node/copy-or-replay.test.ts'

/** Faults in catching up on slow links, and in the replacement of slow sources. */
export const FETCH_MUTANTS: UnitMutant[] = [
  {
    name: 'copy or replay: a copy may take any time',
    replacements: [{ file: 'node/execution/backlog.ts', from: '() => limit.abort()', to: '() => {}' }],
    test: CHOICE
  },
  {
    name: 'copy or replay: what a copy cost is forgotten',
    replacements: [{ file: 'node/execution/copy-or-replay.ts', from: ' || replayMs < copyMs', to: '' }],
    test: CHOICE
  },
  {
    name: 'copy or replay: a replay is not measured after a copy',
    replacements: [{ file: 'node/execution/copy-or-replay.ts', from: ' || this.#probes !== null', to: '' }],
    test: CHOICE
  },
  {
    name: 'fetch: no rival is ever tried',
    replacements: [{ file: 'node/fetch/fetch.ts', from: 'if (rival === undefined) return', to: 'return' }],
    test: SCENES
  },
  {
    name: 'fetch: a rival that started late gets no level start',
    replacements: [{ file: 'node/fetch/fetch.ts', from: 'this.#latecomer = race.latecomer', to: '' }],
    test: RULE
  },
  {
    name: 'fetch: a source that slows down waits for the next regular trial',
    replacements: [{ file: 'node/fetch/fetch.ts', from: 'race.ageMs > OVERDUE * this.#longestMs', to: 'false' }],
    test: RULE
  },
  {
    name: 'fetch: trials do not become rarer',
    replacements: [{ file: 'node/fetch/fetch.ts', from: 'this.#pauseMs + growthMs', to: 'this.#pauseMs' }],
    test: RULE
  },
  {
    name: 'fetch: wasted bytes bring no quiet laps',
    replacements: [{ file: 'node/fetch/fetch.ts', from: 'race.endLap() >= FEW_BYTES', to: 'race.endLap() < 0' }],
    test: RULE
  },
  {
    name: 'fetch: the same rivals are tried again and again',
    replacements: [
      { file: 'node/fetch/fetch.ts', from: '(this.#lastAsked.get(a) ?? 0) - (this.#lastAsked.get(b) ?? 0)', to: '0' }
    ],
    test: RULE
  },
  {
    name: 'fetch: a replaced source is first in the next fetch',
    replacements: [{ file: 'node/fetch/fetch.ts', from: 'Number(this.#demotions.has(source))', to: '0' }],
    test: RULE
  },
  {
    name: 'fetch: a liar is asked for the next piece',
    replacements: [{ file: 'node/fetch/fetch.ts', from: 'this.#barred.add(source)', to: '' }],
    test: RULE
  },
  {
    name: 'fetch: a rival that gains nothing goes on',
    replacements: [
      { file: 'node/fetch/race.ts', from: 'else if (runner.startMs <= this.#lapStartMs)', to: 'else if (false)' }
    ],
    test: RULE
  },
  {
    name: 'fetch: a quick rival is dropped because it is behind',
    replacements: [{ file: 'node/fetch/race.ts', from: 'pace > FASTER * paceAhead', to: 'paceAhead < 0' }],
    test: RULE
  },
  {
    name: 'fetch: laps do not grow',
    replacements: [{ file: 'node/fetch/race.ts', from: 'this.#lapStartMs * LAP_SHARE', to: '0' }],
    test: RULE
  },
  {
    name: 'fetch: a failed source is asked again without a rest',
    replacements: [{ file: 'node/fetch/race.ts', from: 'const REST_MS = 2000', to: 'const REST_MS = 0' }],
    test: RULE
  },
  {
    name: 'fetch: the own disk counts against the source',
    replacements: [{ file: 'node/fetch/race.ts', from: 'if (this.#ownWork === 0) ', to: '' }],
    test: RULE
  },
  {
    name: 'fetch: a short answer ends a round of catching up',
    replacements: [
      {
        file: 'node/history/catch-up.ts',
        from: 'count >= LEDGERS_PER_REQUEST || tip() >= this.target || isLong',
        to: 'true'
      }
    ],
    test: SCENES
  },
  {
    name: 'fetch: an endless answer keeps a round of catching up open',
    replacements: [{ file: 'node/history/catch-up.ts', from: ' || isLong', to: '' }],
    test: SCENES
  },
  {
    name: 'fetch: endless answers keep a peer with news waiting',
    replacements: [{ file: 'node/history/catch-up.ts', from: 'this.#fetch?.invite(peer)', to: 'void peer' }],
    test: HELD
  },
  {
    name: 'fetch: endless answers hide a gap',
    replacements: [{ file: 'node/history/catch-up.ts', from: '> 0 && end()', to: '> 0' }],
    test: HELD
  },
  {
    name: 'fetch: ledgers of a rival count as closed by votes',
    replacements: [
      {
        file: 'node/history/catch-up.ts',
        from: 'this.#adoptedSeq ? late + 1 : 0',
        to: '0 && taken.from + taken.count < this.#options.tip() ? late + 1 : 0'
      }
    ],
    test: SCENES
  },
  {
    name: 'fetch: a file of mixed pieces is taken unchecked',
    replacements: [
      {
        file: 'node/join/fetch-files.ts',
        from: "if (hasher.digest().toString('hex') !== file.hash) return false",
        to: ''
      }
    ],
    test: SCENES
  },
  {
    name: 'fetch: a few chunks win against a whole answer',
    replacements: [
      { file: 'node/fetch/state-sources.ts', from: 'countOf(answer) === wants.length', to: 'countOf(answer) > 0' }
    ],
    test: SCENES
  },
  {
    name: 'fetch: a quick peer shortens the history of a new node',
    replacements: [
      { file: 'node/join/take-start.ts', from: 'decodeLinkRecord(start.base).header.seq <= latest', to: 'true' }
    ],
    test: SCENES
  },
  {
    name: 'fetch: an older release gets a proposal that it cannot read',
    replacements: [{ file: 'node/fetch/services.ts', from: 'askerWire() ?? WIRE.newest', to: 'WIRE.newest' }],
    test: 'test/unit/node/services.test.ts'
  },
  {
    name: 'fetch: an unfinished copy stays on the disk',
    replacements: [{ file: 'node/execution/state-repair.ts', from: 'this.#inStep !== FEW_LEDGERS', to: 'true' }],
    test: 'test/unit/node/executor.test.ts'
  },
  {
    name: 'fetch: stored chunks stay in memory while a source is silent',
    replacements: [
      {
        file: 'state/copy/fetcher.ts',
        from: 'answers.push({ job, answer })',
        to: 'answers.push({ job, answer }); return answer'
      }
    ],
    test: 'test/unit/state/fetcher.test.ts'
  }
]
