/** Each worker of vitest has its own share of the ports, so this is also the greatest number of workers. */
export const PORT_SHARES = 20
