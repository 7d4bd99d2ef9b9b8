package matrix

import "slices"

// refusal says that shoal may refuse an operation with some settings.
type refusal struct {
	operation string
	settings  []string
	// message is a part of the error that the command must print.
	message string
	// reason must convince a user. A missing feature is no reason: it belongs in the list of known failures.
	reason string
}

var hostPaths = []string{"host-path", "bound-volume"}

// refusals has the only refusals that do not fail a cell.
var refusals = []refusal{}

func findRefusal(operation, setting string) (refusal, bool) {
	for _, r := range refusals {
		if r.operation == operation && slices.Contains(r.settings, setting) {
			return r, true
		}
	}
	return refusal{}, false
}
