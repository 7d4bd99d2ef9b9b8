package console

import (
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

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

// readableDifference shortens digests, and masks credentials.
func readableDifference(d api.Difference) api.Difference {
	// If only the order of the variables changes, the field has a position instead of a name.
	isSecret := strings.HasSuffix(d.Field, "]") || looksLikeCredential(d.Field, d.Old) || looksLikeCredential(d.Field, d.New)
	if d.IsVariable() && isSecret {
		return d.Edited(func(string) string { return maskedValue })
	}
	return d.Edited(shortDigests)
}
