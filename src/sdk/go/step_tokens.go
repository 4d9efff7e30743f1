// This file notices an edit of a migration's text. A compiled program lacks that text, so it embeds its source files.
// The state's file of checksums only grows: a step is an edit if it has lines for that place, and none is the step's.

package hp

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"go/scanner"
	"go/token"
	"io/fs"
	"path"
	"reflect"
	"runtime"
	"slices"
	"strings"
)

// Source has the files that declare the program's migrations, so that an edit of a step is noticed. A new project's
// source.go sets it.
var Source fs.FS

const migrationTokensFile = "state/migrations.tokens"

const embedSource = "add a file to package main that imports embed and hp, with the three lines `//go:embed *.go`, `var source embed.FS` and `func init() { hp.Source = source }`, and name any other folder of steps in the first"

// A resident program reads each step once.
var knownTokenSums = map[uintptr]string{}

// readSource finds the file by the end of its path, whose start depends on where and how the program was built.
func readSource(file string) []byte {
	for hasMore := Source != nil; hasMore; _, file, hasMore = strings.Cut(file, "/") {
		if source, err := fs.ReadFile(Source, file); err == nil {
			return source
		}
	}
	return nil
}

// listTokensOfFunction returns what follows the function's name, without comments, semicolons and trailing commas.
func listTokensOfFunction(source []byte, name string) (tokens []string) {
	var reader scanner.Scanner
	reader.Init(token.NewFileSet().AddFile("", -1, len(source)), source, nil, 0)
	depth, isInside, last := 0, false, token.ILLEGAL
	for {
		_, kind, text := reader.Scan()
		switch kind {
		case token.LPAREN, token.LBRACK, token.LBRACE:
			depth++
		case token.RPAREN, token.RBRACK, token.RBRACE:
			depth--
			if isInside && last == token.COMMA {
				tokens = tokens[:len(tokens)-1]
			}
		}
		if kind == token.EOF || (isInside && depth == 0 && kind == token.SEMICOLON) {
			return tokens
		}
		if isInside && kind != token.SEMICOLON {
			tokens = append(tokens, cmp.Or(text, kind.String()))
		}
		isInside = isInside || (depth == 0 && last == token.FUNC && text == name)
		last = kind
	}
}

func sumTokens(place int, step func(*Ledger) error) string {
	address := reflect.ValueOf(step).Pointer()
	if knownTokenSums[address] == "" {
		function := runtime.FuncForPC(address)
		file, _ := function.FileLine(address)
		tokens := listTokensOfFunction(readSource(file), strings.TrimPrefix(path.Ext(function.Name()), "."))
		if tokens == nil {
			failLedger("the program lacks the text of migration %d, so an edit would go unnoticed: %s", place+1, embedSource)
		}
		knownTokenSums[address] = fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(tokens, "\x00"))))[:16]
	}
	return knownTokenSums[address]
}

// checkTokens returns the places of the edited steps, and records all others. Only the first `known` steps have a checksum
// of their name. A later one is new, or a step has just accepted its edit.
func checkTokens(migrations []func(*Ledger) error, known int) (edited []int) {
	stored := readLines(migrationTokensFile)
	var added []string
	for place, step := range migrations {
		number := fmt.Sprint(place+1, " ")
		line := number + sumTokens(place, step)
		if slices.Contains(stored, line) {
			continue
		}
		if place < known && slices.ContainsFunc(stored, func(each string) bool { return strings.HasPrefix(each, number) }) {
			edited = append(edited, place)
		} else {
			added = append(added, line)
		}
	}
	if len(added) > 0 {
		writeLines(migrationTokensFile, append(stored, added...))
	}
	return edited
}
