import { Random } from '../random.ts'
import { type Aim, type Outcome, play, type Stage } from './game.ts'
import { type Phase, type Plot, Plots, type PreludeShape } from './plot.ts'

export { AIMS, play } from './game.ts'

export interface PlotSearch extends Stage {
  seed: number
  games: number
}

export interface Played {
  plot: Plot
  outcome: Outcome
}

interface Entry extends Played {
  measures: Record<string, number>
  tries: number
}

const PRELUDES: Record<Aim, PreludeShape> = {
  stop: { lengths: [], phases: 0 },
  outage: { lengths: [4, 4, 12, 12, 36, 100], phases: 3 },
  veto: { lengths: [], phases: 0 }
}

/** The first games draw their plots anew. */
const DRAWN = 100

const rulesOf = ({ prelude, main }: Plot): number => [...prelude, main].flatMap(({ rules }) => rules).length

/** Small counts stay apart, and large ones fall together. */
const classOf = (count: number): number => (count < 3 ? count : 1 + Math.floor(2 * Math.log2(count - 1)))

/**
 * Searches for a plot that wins. An attack needs several steps of which none lasts longer by itself, so an archive keeps
 * one plot for each combination of traits (the idea of Mouret and Clune, "Illuminating search spaces by mapping elites").
 * The same search on the same code always finds the same.
 *
 * @returns the plot that has won or else lasted longest, and the number of games played
 */
export async function searchPlot(search: PlotSearch, onNews?: (news: Played, game: number) => void) {
  const random = new Random(search.seed)
  const plots = new Plots(random, search.n - 1, PRELUDES[search.aim])
  const archive = new Map<string, Entry>()

  /** Prefers what excels in some of the measures, and has been tried little so far. */
  const choose = (): Entry => {
    const entries = [...archive.values()]
    const names = Object.keys(entries[0]!.measures)
    const chosen = names.filter(() => random.chance(0.6))
    const promise = ({ measures, tries }: Entry): number =>
      chosen.reduce((product, name) => product * 2 ** (measures[name] ?? 0), 1) / (1 + tries)
    return entries.reduce((a, b) => (promise(b) > promise(a) ? b : a))
  }

  const offspring = ({ plot }: Entry): Plot =>
    plot.prelude.length > 0 && random.chance(0.3)
      ? plots.chain(plot, random.pick([...archive.values()]).plot)
      : plots.vary(plot)

  let best: Played | undefined
  let games = 0
  while (games < search.games && (best === undefined || best.outcome.end === 'lost')) {
    const parent = games++ < DRAWN || random.chance(0.05) ? null : choose()
    const plot = parent === null ? plots.draw() : offspring(parent)
    const outcome = await play(search, plot)
    if (parent !== null) parent.tries += 1 + outcome.rounds / 10
    const counts = Object.entries({ ...outcome.traits, lasted: outcome.lasted })
    const measures = Object.fromEntries(counts.map(([name, count]) => [name, classOf(count)]))
    const name = Object.values(measures).join()
    const known = archive.get(name)
    // A plot replaces its equal, so that the archive drifts, but it sheds needless rules on the way.
    if (known === undefined || rulesOf(plot) <= rulesOf(known.plot)) {
      archive.set(name, { plot, outcome, measures, tries: known?.tries ?? 0 })
    }
    if (known === undefined) onNews?.({ plot, outcome }, games)
    if (best === undefined || outcome.end !== 'lost' || outcome.lasted > best.outcome.lasted) best = { plot, outcome }
  }
  return { ...best!, games }
}

/** Drops every rule that the plot does not need. */
export async function simplify(stage: Stage, { plot, outcome }: Played): Promise<Plot> {
  let simple = plot
  for (let index = 0; index <= plot.prelude.length; index++) {
    for (const rule of (plot.prelude[index] ?? plot.main).rules) {
      const without = <T extends Phase>(phase: T): T => ({
        ...phase,
        rules: phase.rules.filter((each) => each !== rule)
      })
      const { prelude, main } = simple
      const change = prelude[index]
        ? { prelude: prelude.with(index, without(prelude[index]!)) }
        : { main: without(main) }
      const { end, lasted } = await play(stage, { ...simple, ...change })
      if (end === outcome.end && (end !== 'lost' || lasted >= outcome.lasted)) simple = { ...simple, ...change }
    }
  }
  return simple
}
