// Package standing recognizes a warning that an earlier deployment has shown. The leader and its clients both use it.
package standing

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// incidental matches the parts of a warning that change while its cause stays: the line in a file, the number of
// replicas that share a volume, the size of a build context, the tag of a build, and which image of a registry is private.
var incidental = lazyregexp.New(`^(\S+):\d+: |^(service \S+: )\d+ replicas | is \S+ in size|` +
	`(image shoal\.internal/[^\s:]+):\S+|^image \S+ is private`)

// ID identifies the cause of a warning. For a warning about a service, text is the result of About.
func ID(text string) string {
	sum := sha256.Sum256([]byte(incidental().ReplaceAllString(text, "$1$2$3 ")))
	return hex.EncodeToString(sum[:8])
}

// About returns a warning with the name of its service in front. A warning about a volume that several services share gets
// no name, so that it appears once.
func About(service, text string) string {
	if service == "" || strings.Contains(text, SharedVolume) {
		return text
	}
	prefix := "service " + service + ": "
	return prefix + strings.TrimPrefix(text, prefix)
}

// SharedVolume is part of the warning about a volume that several services of one stack write.
const SharedVolume = " is written by several services at the same time"

// Orphan is the warning about a service that the Compose files no longer define.
const Orphan = `it is not in the Compose files, and keeps running: to remove it, add --remove-orphans to your up command`

// OrphanID returns the ID of that warning for a service.
func OrphanID(service string) string { return ID(About(service, Orphan)) }
