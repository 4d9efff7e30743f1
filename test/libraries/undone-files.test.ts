// The libraries for C and Rust undo the file changes of a request that fails. A request is a list of changes: `w`rite,
// `a`ppend, `r`emove or make a `d`irectory, each with a name. `!` refuses, and `+` gives an answer that is too large.
import { execFile } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeAll, describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { needsLanguage } from '../helpers/projects.ts'
import { writeTree } from '../helpers/trees.ts'
import { listTree } from '../unit/storage/state/helpers.ts'

const C = `#include <string.h>
#include "hp.h"
static void handle(const struct hp_request *request) {
  char kind, name[32], path[64];
  int used, failures = 0;
  for (const char *at = request->text; sscanf(at, " %c%31s%n", &kind, name, &used) == 2; at += used) {
    snprintf(path, sizeof path, "state/%s", name);
    if (kind == '!') return hp_refuse("no");
    if (kind == '+') return hp_answer("%9000000s", "");
    if (kind == 'r' || kind == 'd') { failures += (kind == 'r' ? hp_remove(path) : hp_mkdir(path)) != 0; continue; }
    FILE *file = hp_fopen(path, kind == 'w' ? "w" : "a");
    failures += !file || fputs("new", file) < 0 || fclose(file);
  }
  hp_answer("%d failures", failures);
}
int main(void) { hp_serve(handle); }`
const RUST = `mod hp;
fn main() -> std::io::Result<()> {
    hp::serve(|request| {
        let mut failures = 0;
        for word in String::from_utf8_lossy(&request.bytes).split(' ') {
            let path = format!("state/{}", &word[1..]);
            failures += match &word[..1] {
                "!" if word == "!panic" => panic!("no"),
                "!" => return Err("no".into()),
                "+" => return Ok(" ".repeat(9_000_000)),
                "w" => hp::write(path, "new"),
                "a" => hp::append(path, "new"),
                "r" => hp::remove(path),
                _ => hp::create_dir(path),
            }.is_err() as i32;
        }
        Ok(format!("{failures} failures"))
    })
}`
const LIBRARIES = [
  { language: 'c', from: 'templates/c', files: { 'contract.c': C }, build: 'cc -o contract contract.c hp.c' },
  {
    language: 'rust',
    from: 'templates/rust/src',
    files: { 'main.rs': RUST },
    build: 'rustc --edition 2021 -o contract main.rs'
  }
] as const
const CHANGES = 'wada aada wada abob rtool dtool wtool/new rempty wempty ddir wdir/new rbob wbob'
const run = promisify(execFile)

for (const { language, from, files, build } of LIBRARIES) {
  const project = await makeTempDir()

  describe(`the files of a request in ${language}`, needsLanguage(language), () => {
    beforeAll(async () => {
      fs.cpSync(join(PACKAGE_DIR, from), project, { recursive: true })
      writeTree(project, files)
      await run('sh', ['-c', build], { cwd: project })
    }, 300_000)

    async function execute(lines: string[], readonly = false) {
      const dir = await makeTempDir()
      const facts = { lcl: 'f'.repeat(64), time: '1', readonly, user: { ['f'.repeat(64)]: [3, 4] } }
      const input = lines.map((line) => `${line}\n`).join('')
      writeTree(dir, { 'state/ada': '100', 'state/bob': '0', 'state/tool': 'run', input })
      fs.writeFileSync(join(dir, 'facts'), JSON.stringify(facts, null, 1))
      fs.chmodSync(join(dir, 'state/tool'), 0o755)
      fs.mkdirSync(join(dir, 'state/empty'))
      fs.symlinkSync('ada', join(dir, 'state/link'))
      const before = listTree(join(dir, 'state'))
      await run('sh', ['-c', '"$0" <facts 3<input 4>output', join(project, 'contract')], { cwd: dir })
      return { before, after: listTree(join(dir, 'state')), output: fs.readFileSync(join(dir, 'output'), 'utf8') }
    }

    it('change if it succeeds', async () => {
      const { after, output } = await execute([CHANGES, 'aada'])
      expect(output).toBe('0 failures\n0 failures\n')
      const written = { bob: 'file - new', empty: 'file - new', 'tool/new': 'file - new', 'dir/new': 'file - new' }
      expect(after).toMatchObject({ ...written, ada: 'file - newnew' })
    })

    it.each(['!refuse', '!panic', '+large'])(
      'are as before after %s, and keep what earlier requests did',
      async (end) => {
        const { before, after, output } = await execute(['abob', `${CHANGES} wmissing/file dada rnothing ${end}`])
        expect(output).toMatch(end === '+large' ? /^0 failures\n$/ : /^0 failures\nerror: .*\n$/)
        expect(after).toEqual({ ...before, bob: 'file - 0new' })
      }
    )

    it('change again after a refusal', async () => {
      const { before, after } = await execute(['wada !refuse', 'aada'])
      expect(after).toEqual({ ...before, ada: 'file - 100new' })
    })

    it.each([
      ['in a read', 'wada aada rada ddir', true, '4 failures'],
      ['through a link', 'wlink rlink', false, '2 failures']
    ])('cannot change %s', async (_, line, readonly, failures) => {
      const { before, after, output } = await execute([line], readonly)
      expect([after, output]).toEqual([before, expect.stringContaining(failures)])
    })
  })
}
