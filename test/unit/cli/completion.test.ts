import { execFileSync } from 'node:child_process'
import { expect, it } from 'vitest'
import { findInPath } from '../../../src/base/util/executable.ts'
import { callCli } from '../../helpers/call-cli.ts'

/** Each program prints what its shell offers at the end of `line`. Zsh completes only in a terminal, so its builtins are replaced. */
const PROGRAMS: Record<string, (script: string, line: string) => string> = {
  bash: (script, line) => `${script}
    COMP_WORDS=(${line}); COMP_CWORD=$((\${#COMP_WORDS[@]} - 1))
    _hp_p2p hp-p2p "\${COMP_WORDS[COMP_CWORD]}" "\${COMP_WORDS[COMP_CWORD - 1]}"; echo "\${COMPREPLY[@]}"`,
  zsh: (script, line) => `compdef() {}; _files() {}; compadd() { shift; print -- \${(M)@:#$PREFIX*} }
    ${script}
    words=(${line}); CURRENT=$#words; PREFIX=$words[-1]; _hp_p2p`,
  fish: (script, line) => `${script}\ncomplete -C '${line}' | cut -f1`
}

it.for(Object.entries(PROGRAMS))(
  '%s completes commands, options and choices',
  { timeout: 60_000 },
  async ([shell, write], { skip }) => {
    skip(findInPath(shell) === null, `${shell} is not installed`)
    const { stdout: script } = await callCli(['completion', shell])
    const flags = shell === 'fish' ? ['--no-config', '-c'] : ['-c']
    const complete = (line: string) =>
      execFileSync(shell, [...flags, write(script, `hp-p2p ${line}`)])
        .toString()
        .trim()
    const lines = ['doc', 'unl rem', 'logs node1 --fol', 'run --loglevel wa', 'completion zs']
    expect(lines.map(complete)).toEqual(['doctor', 'remove', '--follow', 'warn', 'zsh'])
  }
)

it('bash completes words and files without the builtins that the bash 3.2 of macOS lacks', async () => {
  const { stdout: script } = await callCli(['completion', 'bash'])
  const program = `enable -n mapfile readarray compopt 2>/dev/null; ${PROGRAMS.bash?.(script, 'hp-p2p doc')}; complete -p hp-p2p`
  expect(execFileSync('bash', ['-c', program]).toString()).toBe('doctor\ncomplete -o default -F _hp_p2p hp-p2p\n')
})
