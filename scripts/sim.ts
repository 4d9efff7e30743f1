/** `npm run sim [NAME] -- [OPTIONS]` runs one of the tools in scripts/sim: see docs/development/simulator.md. */
import { refuse } from './options.ts'

const NAMES = ['seeds', 'search', 'plots', 'standoffs', 'model', 'mutants']

// The tool reads the remaining words as its own.
const [name = 'seeds'] = process.argv[2]?.startsWith('-') ? [] : process.argv.splice(2, 1)
if (!NAMES.includes(name)) refuse(`there is no simulator ${name}: use one of ${NAMES.join(', ')}`)
await import(`./sim/${name}.ts`)
