/** The libraries undo a refused request in these entries of the state. */
const STORES =
  /^(kv|kv\.tree|hp-files|hp-jobs|db\.sqlite(-wal|-shm|-journal)?|migrations\.(count|sums|tokens|fingerprints|earlier))(\/|$)/

/** True for a path inside the state that the program keeps without its library. */
export const isOwnPath = (path: string): boolean => !STORES.test(path)
