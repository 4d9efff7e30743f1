/**
 * Tells which fields of a form the member has really changed. A field follows its default until it is touched, and a
 * colleague may change that default afterwards. So a field is compared with what it showed before the first touch.
 */

type Field = Element & { name: string }

/** A file stands for its name. */
export const textOf = (value: FormDataEntryValue | null) => (value instanceof File ? value.name : (value ?? ''))
const valueIn = (data: FormData, name: string) => JSON.stringify(data.getAll(name).map(textOf))

function readDefaults(form: HTMLFormElement): FormData {
  const copy = form.cloneNode(true) as HTMLFormElement
  copy.reset()
  return new FormData(copy)
}

export class Edits {
  /** A field that React has replaced, as after a new `key`, is untouched again. */
  readonly #before = new Map<Field, string>()

  touch(form: HTMLFormElement, field: Field): void {
    if (field.name && !this.#before.has(field)) this.#before.set(field, valueIn(readDefaults(form), field.name))
  }

  /** The names of the fields whose values in `data` differ from before. */
  changedIn(data: FormData): string[] {
    const changed = [...this.#before].filter(([field, old]) => field.isConnected && valueIn(data, field.name) !== old)
    return changed.map(([{ name }]) => name)
  }

  /** From now on, changes count from the values that were sent. */
  countFrom(sent: FormData): void {
    for (const field of this.#before.keys()) this.#before.set(field, valueIn(sent, field.name))
  }

  clear(): void {
    this.#before.clear()
  }
}
