package events

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// MaxRedaction limits the RedactionSize of a deployment, because the leader indexes each value in many encodings.
const MaxRedaction = 4 << 20

// ValueOverhead is added to the size of each value, which limits the number of values.
const ValueOverhead = 256

// RedactionSize returns the size that counts against MaxRedaction, in bytes.
func RedactionSize(r api.Redaction) int {
	size := len(r.Public)
	for _, value := range slices.Concat(r.Values, r.Parsed) {
		size += len(value.Reveal()) + ValueOverhead
	}
	return size
}
