/** How much of the chain a node keeps. Each operator chooses that alone, with `history` in hp.cfg. */

/** A whole number of seconds, minutes, hours or days, such as `30d`. */
export type Duration = `${number}${'s' | 'm' | 'h' | 'd'}`

/** All ledgers, those of the last so much time, or a number of the newest. */
export type History = 'full' | Duration | number
