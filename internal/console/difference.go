package console

import (
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

var imageDigest = lazyregexp.New(`@[a-z0-9+]+:([0-9a-f]{7})[0-9a-f]{57}`)

// shortDigests cuts the digests in a text to their first digits.
func shortDigests(text string) string { return imageDigest().ReplaceAllString(text, "@$1") }

// readableDifference shortens digests, and masks credentials.
func readableDifference(d api.Difference) api.Difference {
	// If only the order of the variables changes, the field has a position instead of a name.
	isSecret := strings.HasSuffix(d.Field, "]") || looksLikeCredential(d.Field, d.Old) || looksLikeCredential(d.Field, d.New)
	if d.IsVariable() && isSecret {
		return d.Edited(func(string) string { return maskedValue })
	}
	return d.Edited(shortDigests)
}
