package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/go-units"
)

// DiskUses says what occupies a node's disks. The maps have sizes in bytes, keyed by descriptions for users.
type DiskUses struct {
	Data       map[string]uint64 // the entries of the daemon's data directory
	Engine     map[string]uint64 // images, the build cache, each volume, and the logs and files of each service
	SameDisk   bool              // true if both are on one file system
	Incomplete bool              // true if something could not be measured in time
}

// A finding names at most maxUses things, and leaves out those below minUse bytes.
const (
	maxUses = 5
	minUse  = 1 << 20
)

// IsShortOfSpace reports whether a finding will say that a disk is too full.
func (f *Facts) IsShortOfSpace() bool {
	if d := f.EngineDisk(); d != nil && (d.needsImageGC() || d.staysFull()) {
		return true
	}
	return f.Disk.Total > 0 && f.Disk.Free < enoughFree
}

// EngineDisk returns the disk with the engine's data, or nil if it was not measured.
func (f *Facts) EngineDisk() *EngineDisk {
	if f.Member == nil {
		return nil
	}
	return f.Member.EngineDisk
}

// describeUses returns the sentences to append to the findings about the data directory's disk and the engine's disk.
func (f *Facts) describeUses() (data, engine string) {
	u := f.Uses
	onEngineDisk := map[string]uint64{}
	maps.Copy(onEngineDisk, u.Engine)
	if u.SameDisk {
		maps.Copy(onEngineDisk, u.Data)
	}
	if d := f.EngineDisk(); d != nil && u.Engine != nil && !u.Incomplete {
		rest := d.FileSystem.Used
		for _, size := range onEngineDisk {
			rest -= min(rest, size)
		}
		onEngineDisk["other files on this disk"] = rest
	}
	engine = describeLargest("Largest uses", onEngineDisk, u.Incomplete)
	if u.SameDisk {
		return engine, engine
	}
	return describeLargest("Largest uses in the data directory", u.Data, u.Incomplete), engine
}

func describeLargest(title string, uses map[string]uint64, incomplete bool) string {
	names := slices.SortedFunc(maps.Keys(uses), func(a, b string) int { return cmp.Or(cmp.Compare(uses[b], uses[a]), cmp.Compare(a, b)) })
	var parts []string
	for _, name := range names[:min(len(names), maxUses)] {
		if uses[name] >= minUse {
			parts = append(parts, fmt.Sprintf("%s (%s)", name, units.BytesSize(float64(uses[name]))))
		}
	}
	text := ""
	if len(parts) > 0 {
		text = ". " + title + ": " + strings.Join(parts, ", ")
	}
	if incomplete {
		text += `. Some sizes could not be measured in time: run "shoal doctor" again`
	}
	return text
}
