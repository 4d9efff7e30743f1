/**
 * The release that the program was written for. It decides where two releases give the same call different meanings.
 * `hp-p2p init --libraries` keeps this line of a project's copy as it is, and its option `--edition` changes it.
 */
const EDITION: string = '0.4'

export const IS_EDITION_0_3 = EDITION === '0.3'
