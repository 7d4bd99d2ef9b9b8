package feature

import (
	"strings"

	"github.com/containerd/errdefs"
)

// errorKinds lists the errdefs errors whose texts appear at the end of messages that wrap them. Clients do not
// need these texts, because they get the HTTP status.
var errorKinds = []error{
	errdefs.ErrInvalidArgument, errdefs.ErrNotFound, errdefs.ErrAlreadyExists, errdefs.ErrPermissionDenied,
	errdefs.ErrUnauthenticated, errdefs.ErrFailedPrecondition, errdefs.ErrConflict, errdefs.ErrUnavailable, errdefs.ErrDataLoss,
}

// PlainMessage removes trailing errdefs texts, such as ": not found", from an error message.
func PlainMessage(msg string) string {
	for _, k := range errorKinds {
		if cut, ok := strings.CutSuffix(msg, ": "+k.Error()); ok && cut != "" {
			return PlainMessage(cut)
		}
	}
	return msg
}
