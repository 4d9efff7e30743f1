/** How much of the chain a node keeps. Each operator chooses that alone, with `history` in hp.cfg. */

/** A number with a unit from seconds to years, such as `30d` or `6 months`. */
export type Duration = `${number}${string}`

/** All ledgers, those of the last so much time, or a number of the newest. */
export type History = 'full' | Duration | number
