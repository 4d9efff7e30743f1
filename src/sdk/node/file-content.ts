/** Keeps the content of a `FileAnswer` out of its public type. An uploaded file is read lazily, range by range. */

/** Bytes that need not be in memory. The hash changes whenever they do. */
export interface FileContent {
  /** The id of an uploaded file, which the node can send by itself. */
  stored?: string
  hash(): string
  read(start: number, end: number): Buffer
}

/** The content of each `FileAnswer`. */
export const contents = new WeakMap<object, FileContent>()
