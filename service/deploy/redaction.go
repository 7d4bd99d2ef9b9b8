package deploy

import (
	"cmp"
	"slices"
	"unicode/utf8"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

// redactionOf returns as much of a redactor as fits into MaxRedaction, and the number of values that do not fit. Short
// values come first, because programs print passwords more often than whole files.
func redactionOf(redactor *redact.Redactor) (r api.Redaction, omitted int) {
	values, parsed, public := redactor.Contents()
	isParsed := map[string]bool{}
	for _, value := range parsed {
		isParsed[value.Reveal()] = true
	}
	texts := secret.RevealAll(values)
	slices.SortFunc(texts, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) })
	room := events.MaxRedaction
	for _, text := range slices.Compact(texts) {
		size := sentSize(text) + events.ValueOverhead
		switch {
		case size > room:
			omitted++
			continue
		case isParsed[text]: // A parsed value is redacted like the others, too.
			r.Parsed = append(r.Parsed, secret.New(text))
		default:
			r.Values = append(r.Values, secret.New(text))
		}
		room -= size
	}
	// Without the public text, the leader only hides more than necessary.
	if sentSize(public) <= room {
		r.Public = public
	}
	return r, omitted
}

// sentSize returns the size of a text after its transfer in JSON, which replaces each byte that is not valid UTF-8.
func sentSize(text string) (size int) {
	for _, character := range text {
		size += utf8.RuneLen(character)
	}
	return size
}
