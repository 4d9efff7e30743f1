/** The rule for a node's name, in hp.cfg and on the wire. It leaves no room for markup, a sentence or a key. */

export const NODE_NAME = /^[a-zA-Z][\w.-]{0,15}$/
/** Commands take six hex digits or more for the start of a key. */
export const KEY_START = /^[0-9a-f]{6,}$/i
/** Anybody can search for a key or a program with fewer given digits, and offer it for approval in place of the right one. */
export const APPROVAL_DIGITS_MIN = 16

export const isNodeName = (text: string): boolean => NODE_NAME.test(text) && !KEY_START.test(text)
