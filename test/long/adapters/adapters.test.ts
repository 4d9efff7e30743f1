import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { runCli } from '../../helpers/cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { installed, SERVER, talk } from '../../helpers/devnet-talk.ts'
import { writeTree } from '../../helpers/trees.ts'

describe('the stdio adapter', () => {
  it('runs jq with arguments', installed('jq'), async () => {
    const args = ['jq', '--adapter', 'stdio', '--binargs', `-c '{sum: add, key: (env.HP_USER | length)}'`]
    expect(await talk(args, ['[1, 2]'])).toEqual(['{"sum":3,"key":64}'])
  })

  it('runs a jar', installed('javac'), async () => {
    const main = 'public static void main(String[] args) throws Exception { System.in.transferTo(System.out); }'
    const cwd = writeTree(await makeTempDir(), { 'Echo.java': `public class Echo { ${main} }` })
    execFileSync('sh', ['-c', 'javac Echo.java && jar cfe echo.jar Echo Echo.class'], { cwd })
    expect(await talk([join(cwd, 'echo.jar'), '--adapter', 'stdio'], ['hello'])).toEqual(['hello'])
  })

  it('runs a WASI module, with files, time and random numbers that two nodes agree on', installed('go'), async () => {
    const source = `package main
      import ("fmt"; "math/rand"; "os"; "time")
      func main() {
        old, _ := os.ReadFile("log")
        os.WriteFile("log", append(old, 'x'), 0644)
        fmt.Println(len(old), time.Now().UnixNano(), rand.Int())
      }`
    const cwd = writeTree(await makeTempDir(), { 'main.go': source })
    execFileSync('sh', ['-c', 'GOOS=wasip1 GOARCH=wasm go build -o app.wasm main.go'], { cwd })
    const answers = await talk([join(cwd, 'app.wasm'), '--adapter', 'stdio'], ['a', 'b'], 2)
    expect(answers).toEqual([0, 1].map((count) => expect.stringMatching(`^${count} \\d{19} \\d+$`)))
  })
})

describe('the http adapter', () => {
  it('has a remedy for a server that counts in memory', async () => {
    const args = [SERVER, '--adapter', 'http', '--rounds', '1', '--input', 'POST /served']
    expect((await runCli(['check', ...args], 600_000)).stdout).toContain('a node restarts the server at any time')
  })

  it('runs the example with Flask', installed('pip3'), async () => {
    const answers = await talk(['notes'], ['POST /notes {"text": "milk"}', 'GET /notes'], 2)
    expect(answers.join('\n')).toMatch(/^HTTP 201.*HTTP 200.*"text":"milk"/s)
  })
})
