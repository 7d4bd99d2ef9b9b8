package console

import (
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// difference is a change to a service: the field's name in a stack file, the old value and the new value.
type difference struct{ Field, Old, New string }

var imageDigest = lazyregexp.New(`@[a-z0-9+]+:([0-9a-f]{7})[0-9a-f]{57}`)

// shortDigests cuts the digests in a text to their first digits.
func shortDigests(text string) string { return imageDigest().ReplaceAllString(text, "@$1") }

var imageChange = lazyregexp.New(`image (\S+):([^\s/]+) -> (\S+):([^\s/]+)`)

// briefChange shortens a change of a release or revision. If an image only gets another tag, its name appears once.
func briefChange(text string) string {
	return imageChange().ReplaceAllStringFunc(shortDigests(text), func(change string) string {
		parts := imageChange().FindStringSubmatch(change)
		if parts[1] != parts[3] {
			return change
		}
		return "image " + withoutRegistry(parts[1]) + ":" + parts[2] + " → " + parts[4]
	})
}

// readableDifferences splits the lines of deploy.Change.FileDifferences, and masks credentials.
func readableDifferences(list []string) (out []difference) {
	for _, text := range list {
		sign, rest, _ := strings.Cut(text, " ")
		field, value, _ := strings.Cut(rest, ": ")
		d := difference{Field: field}
		switch sign {
		case "+":
			d.New = value
		case "-":
			d.Old = value
		default:
			d.Old, d.New, _ = strings.Cut(value, " > ")
		}
		// If only the order of the variables changes, the field has a position instead of a name.
		masked := strings.HasPrefix(field, "environment[") || strings.HasPrefix(field, "environment.") && looksLikeCredential(field, value)
		for _, side := range []*string{&d.Old, &d.New} {
			*side = shortDigests(*side)
			if masked && *side != "" {
				*side = maskedValue
			}
		}
		out = append(out, d)
	}
	return out
}
