package api

import (
	"strings"
	"time"
)

// StackPreview is a copy of a stack that is removed after its time.
type StackPreview struct {
	Meta
	Stack string // its own name; see PreviewStack
	Of    string // the real stack
	// TTL is how long it stays after each deployment.
	TTL   time.Duration
	Until time.Time
	// Ending is set once the leader removes it.
	Ending bool `json:",omitempty"`
	// Limits are those of the quota that the cluster gave it. If the quota has others, an administrator set them.
	Limits QuotaLimits
	// Volumes are the names of those that its services have had.
	Volumes []string `json:",omitempty"`
}

// Kind implements Object.
func (*StackPreview) Kind() Kind { return KindStackPreview }

// PreviewSeparator stands between the name of a stack and that of its preview. With an underscore, the
// preview's objects could be taken for those of the stack: see Ambiguous.
const PreviewSeparator = "--"

// PreviewStack returns the name of the stack that is a preview of another.
func PreviewStack(of, name string) string { return of + PreviewSeparator + name }

// PreviewVolumeSuffix ends the names of the volumes of previews. A removed stack of the same name may have left volumes
// on nodes, also on those that cannot be asked: with names of its own, a preview neither mounts nor deletes them.
const PreviewVolumeSuffix = ".shoal-preview"

// IsPreviewVolume reports whether a name is one that a preview gives its volumes.
func IsPreviewVolume(stack, name string) bool {
	return strings.HasPrefix(name, stack+"_") && strings.HasSuffix(name, PreviewVolumeSuffix)
}

// StackPreviewRequest creates or renews a preview.
type StackPreviewRequest struct {
	Of, Name string
	TTL      time.Duration `json:",omitempty"` // 0 keeps the last one
	Volumes  []string      `json:",omitempty"`
}

// maxPreviewName leaves room for the names of the stack and its services, which have 63 characters together.
const maxPreviewName = 30

// PreviewNameRule says which names ValidPreviewName accepts.
const PreviewNameRule = "must be up to 30 lower-case letters and digits, with single dashes between them, such as pr-42"

// ValidPreviewName reports whether a preview may have a name. It becomes a part of host names.
func ValidPreviewName(name string) bool {
	for i, r := range name {
		dash := r == '-' && i > 0 && i < len(name)-1 && name[i-1] != '-'
		if !dash && (r < 'a' || r > 'z') && (r < '0' || r > '9') {
			return false
		}
	}
	return name != "" && len(name) <= maxPreviewName
}
