package api

import (
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/rangetable"
)

// stableQuote is strconv.Quote for the input of a hash that must never change. It escapes the characters that are newer
// than Unicode 15, as Go 1.26 does, so that the result does not depend on the version of Go.
func stableQuote(text string) string {
	var quoted strings.Builder
	for _, r := range strconv.Quote(text) {
		if unicode.Is(rangetable.Assigned("15.0.0"), r) {
			quoted.WriteRune(r)
		} else {
			quoted.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
	}
	return quoted.String()
}
