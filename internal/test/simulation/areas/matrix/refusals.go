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
var refusals = []refusal{
	{"preview-branch", []string{"host-path"}, "would write to the same host path", "the preview would change the files of production"},
	{"preview", []string{"host-path"}, "would write to the same host path", "the preview would change the files of production"},
	{"preview-with-data", []string{"host-path"}, "would write to the same host path", "the preview would change the files of production"},
	{"preview-with-data", []string{"token"}, "needs that right", "the role deploy may not read the data of production"},
	{"drain", hostPaths, "does not move host paths", "a host path belongs to its host, so only the user moves it"},
	{"failover", hostPaths, "does not move or replicate", "a volume replica would overwrite a directory of another host"},
	{"shutdown", hostPaths, "does not move or replicate", "a volume replica would overwrite a directory of another host"},
	{"stop-engine", hostPaths, "does not move or replicate", "a volume replica would overwrite a directory of another host"},
	{"restore-volume", hostPaths, "never replaces a host path", "other programs may use the path; the error says how to get the files"},
}

func findRefusal(operation, setting string) (refusal, bool) {
	for _, r := range refusals {
		if r.operation == operation && slices.Contains(r.settings, setting) {
			return r, true
		}
	}
	return refusal{}, false
}
