/** The node's HTTP port, with the console and the metrics. See docs/monitoring.md, "Who may see what". */
export { type ConsoleServer, openConsoleServer } from './server.ts'
export type * from './types.ts'
