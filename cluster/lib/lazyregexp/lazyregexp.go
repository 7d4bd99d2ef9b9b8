// Package lazyregexp compiles the regular expressions of package variables when they are first used. The command,
// the daemon and its helper processes are one binary, so each of them would otherwise compile and keep all expressions.
package lazyregexp

import (
	"regexp"
	"sync"
	"testing"
)

// New returns a function that returns the compiled pattern, and panics if the pattern is invalid. In tests, New
// compiles the pattern immediately, so that an invalid pattern is noticed even if no test uses it.
func New(pattern string) func() *regexp.Regexp {
	compiled := sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
	if testing.Testing() {
		compiled()
	}
	return compiled
}
