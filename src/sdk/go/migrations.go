// This file runs the migrations, and keeps one from being skipped or repeated. A count decides which steps are new, so the
// state also has a checksum of each step that has run. It covers the function's name, and step_tokens.go covers its
// text. protocols/key-value.md of hp-p2p has the formats.

package hp

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// This file says how many migrations have run.
const migrationsFile = "state/migrations.count"

// A new step accepts the edits before it by deleting this file.
const migrationSumsFile = "state/migrations.sums"

// What an accepted step was before stays valid in its place, so that an earlier program can be deployed again.
const earlierMigrationsFile = "state/migrations.earlier"

const keepOrder = "list the steps that have run first, as they were, and new ones after them"

func failLedger(format string, values ...any) {
	fmt.Fprintf(os.Stderr, format+"\n", values...)
	os.Exit(1)
}

func readLines(file string) []string {
	if !isThere(file) {
		return nil
	}
	lines := strings.Split(string(must(os.ReadFile(file))), "\n")
	return lines[:len(lines)-1]
}

func writeLines(file string, lines []string) {
	check(os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o644))
}

func countMigrations() int {
	if !isThere(migrationsFile) {
		return 0
	}
	text := bytes.Trim(bytes.TrimPrefix(must(os.ReadFile(migrationsFile)), byteOrderMark), " \t\r\n")
	count, err := strconv.ParseUint(string(text), 10, 31)
	if err != nil {
		panic(migrationsFile + " is damaged: it must hold the number of migrations that have run")
	}
	return int(count)
}

func sumMigrations(migrations []func(*Ledger) error) (sums []string) {
	for at, step := range migrations {
		name := runtime.FuncForPC(reflect.ValueOf(step).Pointer()).Name()
		// A literal is called main.main.func2 by its place in the source, and a method's name does not tell its receiver.
		if strings.Count(path.Base(name), ".") != 1 {
			failLedger("migration %d has no name by which it could be recognised, so no step is run: declare it as func addNotes(ledger *hp.Ledger) error, and list that name", at+1)
		}
		sums = append(sums, fmt.Sprintf("%x", sha256.Sum256([]byte(name)))[:16])
	}
	return sums
}

// readRanSums returns the checksums of the steps that have run. Older libraries have kept none.
func readRanSums(done int) []string {
	ran := readLines(migrationSumsFile)
	return ran[:min(len(ran), done)]
}

func earlierLine(place int, sum string) string { return fmt.Sprint(place+1, " ", sum, " -") }

// prepareMigrations fails the ledger if an old step has moved among those after the first `done`.
func prepareMigrations(listed []string, done int) {
	for place, old := range readRanSums(done) {
		if listed[place] == old {
			continue
		}
		for at := done; at < len(listed); at++ {
			if listed[at] == old {
				failLedger("migration %d has already run as migration %d, so no step is run: %s", at+1, place+1, keepOrder)
			}
		}
		// Unless a step accepts this edit, the ledger fails, and the line goes with it.
		if earlier, line := readLines(earlierMigrationsFile), earlierLine(place, old); !slices.Contains(earlier, line) {
			writeLines(earlierMigrationsFile, append(earlier, line))
		}
	}
}

// checkMigrations fails the ledger if a step stands in the place of another, and records the steps without a checksum.
func checkMigrations(migrations []func(*Ledger) error, listed []string, done int) {
	ran := readRanSums(done)
	rewritten := checkTokens(migrations, len(ran))
	var edited []string
	for place, old := range ran {
		isRenamed := place < len(listed) && listed[place] != old && !slices.Contains(readLines(earlierMigrationsFile), earlierLine(place, listed[place]))
		if isRenamed || slices.Contains(rewritten, place) {
			edited = append(edited, strconv.Itoa(place+1))
		}
	}
	if len(edited) > 0 {
		which := "migration " + edited[0] + " is"
		if len(edited) > 1 {
			which = "migrations " + strings.Join(edited, ", ") + " are"
		}
		failLedger("%s not what ran in that place, and would be skipped: %s. If an edit is harmless, accept it with this step at the end: func acceptEdits(*hp.Ledger) error { return os.RemoveAll(%q) }", which, keepOrder, migrationSumsFile)
	}
	if len(ran) < len(listed) {
		writeLines(migrationSumsFile, append(ran, listed[len(ran):]...))
	}
}

// migrate returns false in a read that comes before the migrations.
func (l *Ledger) migrate(migrations []func(*Ledger) error) bool {
	if len(migrations) == 0 {
		return true
	}
	done := countMigrations()
	if l.State.readOnly {
		return done >= len(migrations)
	}
	listed := sumMigrations(migrations)
	if done < len(migrations) {
		prepareMigrations(listed, done)
		for at := done; at < len(migrations); at++ {
			if failure := l.transact(fmt.Sprint("migration ", at+1), func() { check(migrations[at](l)) }); failure != nil {
				failLedger("migration %d failed, and the ledger with it: %v", at+1, failure)
			}
		}
		writeLines(migrationsFile, []string{strconv.Itoa(len(migrations))})
	}
	checkMigrations(migrations, listed, done)
	return true
}
