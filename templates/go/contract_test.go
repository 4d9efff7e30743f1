package main

import (
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"
)

// run sends the messages to a new network of four nodes, and returns the agreed answers.
func run(t *testing.T, messages ...string) []string {
	command := exec.Command("hp-p2p", "dev", "--once")
	command.Stdin, command.Stderr = strings.NewReader(strings.Join(messages, "\n")), os.Stderr
	output, err := command.Output()
	// Exit code 3 says that only some messages were done. The answers show which were refused.
	if err != nil && command.ProcessState.ExitCode() != 3 {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(output)), "\n")
}

func TestAddsNumbersAndRefusesAnythingElse(t *testing.T) {
	got := run(t, "add 2", "add 3", "add many", "get")
	want := []string{"2", "5", `error: send "add <1 to 1000>" or "get"`, "5"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
