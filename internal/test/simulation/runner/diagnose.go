package runner

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// These limits keep a violation readable. The whole dump is in Outcome.Output.
const (
	stackLines     = 30
	hangGoroutines = 8
	exitLines      = 10
)

// diagnose explains why a child process did not deliver a result.
func diagnose(ended endedChild) story.Violation {
	if ended.hang != "" {
		parts := append([]string{ended.hang}, activeGoroutines(ended.output)...)
		return story.Violation{Checker: Hang, Message: strings.Join(parts, "\n\n")}
	}
	crashStart := regexp.MustCompile(`(?m)^(panic: |fatal error: |SIG[A-Z]+: )`)
	if at := crashStart.FindStringIndex(ended.output); at != nil {
		return story.Violation{Checker: Crash, Message: stackHead(ended.output[at[0]:])}
	}
	lines := strings.Split(strings.TrimSpace(ended.output), "\n")
	tail := strings.Join(lines[max(0, len(lines)-exitLines):], "\n")
	message := fmt.Sprintf("the simulation exited without a result (%s)", ended.state)
	if tail != "" {
		message += ": " + tail
	}
	return story.Violation{Checker: Exit, Message: message}
}

// activeGoroutines returns the stacks of the goroutines in a dump that can keep virtual time from advancing. The
// running goroutine comes first.
func activeGoroutines(dump string) []string {
	header := regexp.MustCompile(`^goroutine [1-9]\d* [^\[\n]*\[(running|runnable|syscall)`)
	var stacks []string
	for block := range strings.SplitSeq(dump, "\n\n") {
		match := header.FindStringSubmatch(block)
		switch {
		case match == nil:
		case match[1] == "running":
			stacks = slices.Insert(stacks, 0, stackHead(block))
		default:
			stacks = append(stacks, stackHead(block))
		}
	}
	return stacks[:min(len(stacks), hangGoroutines)]
}

// stackHead returns the first lines of a stack, without code offsets and register values.
func stackHead(stack string) string {
	lines := strings.SplitN(strings.TrimSpace(stack), "\n", stackLines+1)
	head := strings.Join(lines[:min(len(lines), stackLines)], "\n")
	return regexp.MustCompile(`(?m) (\+0x[0-9a-f]+|fp=0x.*)( fp=.*)?$`).ReplaceAllString(head, "")
}
