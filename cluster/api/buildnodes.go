package api

import "github.com/shoal-cluster/shoal/cluster/lib/parse"

const (
	// BuildNodeLabel makes a node build the images of all services, even if it runs no tasks.
	BuildNodeLabel = SettingPrefix + "build-node"
	// BuildMemoryLabel, set on a node, limits the memory of each step of a build.
	BuildMemoryLabel = SettingPrefix + "build-memory"
)

// MinBuildMemory is the lowest memory limit of a build step, in bytes.
const MinBuildMemory = 64 << 20

// BuildMemory is a value of BuildMemoryLabel. Without a value, the limit depends on the node's available memory.
type BuildMemory struct {
	IsSet bool
	Bytes int64 // 0 means no limit
}

// IsBuildNode reports whether the node has BuildNodeLabel.
func (n *Node) IsBuildNode() bool { return parse.IsTrue(n.Spec.Labels[BuildNodeLabel]) }

// BuildMemory returns the node's value of BuildMemoryLabel. The node may be nil.
func (n *Node) BuildMemory() BuildMemory {
	if n == nil {
		return BuildMemory{}
	}
	return readBuildMemory(n.Spec.Labels[BuildMemoryLabel])
}

// readBuildMemory returns the zero value for an invalid text.
func readBuildMemory(text string) BuildMemory {
	bytes, err := parse.Size(text)
	if err != nil || bytes != 0 && bytes < MinBuildMemory {
		return BuildMemory{}
	}
	return BuildMemory{IsSet: true, Bytes: bytes}
}
