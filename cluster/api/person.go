package api

import (
	"cmp"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// PersonHeader is the HTTP header in which a client on a node's socket names the person who uses it, because several people
// may log in as root. The name is not verified, and grants nothing. A token has its own name, so the header is then ignored.
const PersonHeader = "Shoal-Person"

// maxPerson limits the length of a person's name in bytes.
const maxPerson = 100

// CheckPerson returns an error if a name cannot be the value of PersonHeader.
func CheckPerson(name string) error {
	isHidden := func(r rune) bool { return !unicode.IsPrint(r) }
	if len(name) > maxPerson || !utf8.ValidString(name) || strings.ContainsFunc(name, isHidden) {
		return fmt.Errorf("%.50q: must be printable text of at most %d bytes", name, maxPerson)
	}
	return nil
}

// DescribeCaller names a caller for people, as in "token ci" or "ann@example.com (socket root)".
func DescribeCaller(means, name, person string) string {
	text := strings.TrimSpace(means + " " + name)
	if person == "" {
		return text
	}
	return person + " (" + text + ")"
}

// Caller names the caller of an entry briefly, as in "ci" or "ann@example.com as root". It is "" for the cluster itself.
func (e *AuditEntry) Caller() string {
	if e.Person != "" {
		return e.Person + " as " + cmp.Or(e.User, e.Means)
	}
	return cmp.Or(e.User, e.Means)
}
