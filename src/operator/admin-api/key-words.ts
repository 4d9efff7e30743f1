/** Ends the cause of the one `key-missing` that concerns no running key, and that a restart cures. */
export const WITHOUT_INTEGRATIONS = 'so the node runs without its integrations'
