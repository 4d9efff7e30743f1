/**
 * The release that the program was written for. It decides where two releases give the same call different meanings.
 * `hp-p2p init --libraries` keeps this line of a project's copy as it is, and its option `--edition` changes it.
 * Nodes look for the text in a program, so it is used in a way that no minifier computes away.
 */
const EDITION = 'hp-p2p edition 0.6'

export const IS_EDITION_0_3 = / 0\.3$/.test(EDITION)
export const IS_BEFORE_EDITION_0_6 = / 0\.[345]$/.test(EDITION)
