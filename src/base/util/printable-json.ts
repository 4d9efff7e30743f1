/** The controls that JSON.stringify does not escape: DEL, C1, Unicode's line breaks, and those that reorder a line. */
const CONTROLS_IN_JSON = /[\x7f-\x9f\u2028-\u202e\u2066-\u2069]/g

/**
 * Escapes the control characters that are left in a JSON text. They can only occur inside strings, so the text parses to
 * the same values. Pipes and files get the escapes too, because they often end in a terminal.
 */
export function printableJson(json: string): string {
  return json.replace(CONTROLS_IN_JSON, (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`)
}
