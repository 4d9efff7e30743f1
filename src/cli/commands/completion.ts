/** `hp-p2p completion` generates a completion script for bash, zsh or fish from the tree of commands and options. */
import { Argument, type Command, type Option } from 'commander'
import { printLine } from '../terminal/output.ts'

/** What may follow a command. Its path is its words, as in 'hp-p2p unl add'. */
interface Level {
  path: string
  /** Subcommands, or the choices of an argument. */
  words: { name: string; about: string }[]
  options: Option[]
  takesFiles: boolean
}

function listLevels(command: Command, path = command.name()): Level[] {
  const help = command.createHelp()
  const choices = command.registeredArguments.flatMap(({ argChoices }) => argChoices ?? [])
  const words = [
    ...help.visibleCommands(command).map((each) => ({ name: each.name(), about: each.description() })),
    ...choices.map((name) => ({ name, about: '' }))
  ]
  const takesFiles = command.registeredArguments.some(({ argChoices }) => argChoices === undefined)
  const below = command.commands.flatMap((each) => listLevels(each, `${path} ${each.name()}`))
  return [{ path, words, options: help.visibleOptions(command), takesFiles }, ...below]
}

const quote = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`
const quotePaths = (levels: Level[]): string[] => levels.map(({ path }) => quote(path))

/** Writes the part that bash and zsh share. It sets `offers` and `files` from `typed`, `previous` and `current`. */
function writeLookup(levels: Level[]): string {
  const commands = levels.map(({ path, words, options, takesFiles }) => {
    const names = quote(words.map(({ name }) => name).join(' '))
    const flags = quote(options.map(({ long, short }) => long ?? short).join(' '))
    return `    ${quote(path)}) offers=${names} flags=${flags} files=${takesFiles ? 'yes' : ''} ;;`
  })
  const values = levels.flatMap(({ path, options }) =>
    options
      .filter(({ required }) => required)
      .map(({ long, short, argChoices = [] }) => {
        const patterns = [long, short].flatMap((flag) => (flag === undefined ? [] : quote(`${path} ${flag}`)))
        return `    ${patterns.join('|')}) offers=${quote(argChoices.join(' '))} files=${argChoices.length > 0 ? '' : 'yes'} ;;`
      })
  )
  return `  local level=hp-p2p word offers flags files
  for word in "\${typed[@]}"; do
    case "$level $word" in ${quotePaths(levels).join('|')}) level="$level $word" ;; esac
  done
  case $level in
${commands.join('\n')}
  esac
  case $current in -*) offers=$flags files= ;; esac
  case "$level $previous" in
${values.join('\n')}
  esac`
}

/** macOS has bash 3.2, which lacks `mapfile` and `compopt`. There, files are offered whenever nothing else is. */
function writeBash(levels: Level[]): string {
  return `_hp_p2p() {
  local current=$2 previous=$3 typed=("\${COMP_WORDS[@]:1:COMP_CWORD-1}")
${writeLookup(levels)}
  local IFS=$' \\n'
  COMPREPLY=($(compgen -W "$offers" -- "$current"))
  [[ -z $files ]] || compopt -o default -o plusdirs 2>/dev/null
  [[ -n $offers ]] || compopt +o plusdirs 2>/dev/null
  return 0
}
if type compopt >/dev/null 2>&1; then complete -F _hp_p2p hp-p2p; else complete -o default -F _hp_p2p hp-p2p; fi`
}

function writeZsh(levels: Level[]): string {
  return `#compdef hp-p2p
_hp_p2p() {
  local current=$PREFIX previous=\${words[CURRENT-1]} typed=("\${(@)words[2,CURRENT-1]}")
${writeLookup(levels)}
  compadd -- \${=offers}
  [[ -z $files ]] || _files
}
if [[ \${zsh_eval_context[-1]} == loadautofunc ]]; then _hp_p2p; else compdef _hp_p2p hp-p2p; fi`
}

function writeFish(levels: Level[]): string {
  const about = (text: string): string => `-d ${quote(text.replaceAll('\\', '\\\\'))}`
  const rules = levels.flatMap(({ path, words, options, takesFiles }) =>
    [
      ...(takesFiles ? [] : ['-f']),
      ...words.map((word) => `-a ${quote(word.name)} ${about(word.about)}`),
      ...options.map(({ long, short, required, argChoices, description }) => {
        const value = argChoices === undefined ? required && '-rF' : `-xa ${quote(argChoices.join(' '))}`
        const parts = [long && `-l ${long.slice(2)}`, short && `-s ${short.slice(1)}`, value, about(description)]
        return parts.filter(Boolean).join(' ')
      })
    ].map((rule) => `complete -c hp-p2p -n '__hp_p2p_at ${path}' ${rule}`)
  )
  return `function __hp_p2p_at
  set -l level hp-p2p
  for word in (commandline -opc)
    contains -- "$level $word" ${quotePaths(levels).join(' ')}; and set level "$level $word"
  end
  test "$level" = "$argv"
end
${rules.join('\n')}`
}

/** The scripts hold all words themselves, because starting Node.js at each Tab would be slow. */
const WRITERS = { bash: writeBash, zsh: writeZsh, fish: writeFish }

export function addCompletionCommand(program: Command): void {
  program
    .command('completion')
    .addArgument(new Argument('<shell>', 'the shell').choices(Object.keys(WRITERS)))
    .description('Print a shell completion script for commands and options.')
    .addHelpText(
      'after',
      `
Example:
  eval "$(hp-p2p completion bash)"    # in ~/.bashrc
  source <(hp-p2p completion zsh)     # in ~/.zshrc, after compinit
  hp-p2p completion fish | source     # in ~/.config/fish/config.fish`
    )
    .action((shell: keyof typeof WRITERS) => printLine(WRITERS[shell](listLevels(program))))
}
