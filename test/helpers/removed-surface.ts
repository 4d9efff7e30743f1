/** What the previous release had, and this one lacks on purpose. CHANGELOG.md has the upgrade step for each entry. */
export const REMOVED = {
  /** The command and the flag's long name, such as `init --edition`. */
  flags: [] as string[],
  /** Names that the package exported. */
  exports: [] as string[],
  /** Keys of hp.cfg. A file that has one must still load. */
  configKeys: [] as string[],
  /** Keys of hp.cfg that have another default, or take fewer values. */
  changedConfigKeys: [] as string[],
  /** Fields of answers, as the end of their path, such as `.warnings`. */
  fields: [] as string[]
}
