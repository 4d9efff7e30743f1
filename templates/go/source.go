package main

import (
	"embed"

	"contract/hp"
)

// The library reads the text of your migrations here, to notice an edit of one that has run. If you keep migrations in
// another folder, add its files to the pattern. Every node gets these files with the program.
//
//go:embed *.go
var embeddedSource embed.FS

func init() { hp.Source = embeddedSource }
