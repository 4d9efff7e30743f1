/** Ends the cause of the one `key-missing` that concerns no key in use, and that a restart cures. */
export const WITHOUT_INTEGRATIONS = 'so the node runs without its integrations'
