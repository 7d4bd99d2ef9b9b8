package format

import (
	"strings"
	"time"

	"github.com/docker/go-units"
)

// Ago says how long ago something was, such as "3 minutes ago"; "" for the zero time.
func Ago(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return strings.ToLower(units.HumanDuration(time.Since(t))) + " ago"
}
