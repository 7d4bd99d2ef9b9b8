package api

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

const (
	// TrashPrefix begins the names of the engine's volumes that hold data which shoal no longer needs.
	TrashPrefix = "shoal-trash."
	// DefaultTrashTime is how long such data is kept.
	DefaultTrashTime = 7 * 24 * time.Hour
	// PruneGuardOption and PruneGuardValue are a driver option that sets no quota, and so has only one
	// effect: "docker volume prune" and "docker system prune" skip volumes that have any option.
	PruneGuardOption, PruneGuardValue = "size", "0"
)

// TrashEntry is data of a volume that a node keeps for a while before deleting it.
type TrashEntry struct {
	Name   string // of the engine's volume
	Volume string // that the data belonged to
	Node   string `json:",omitempty"` // set by the leader, like NodeID
	NodeID string `json:",omitempty"`
	Reason string
	// Labels are those of the volume.
	Labels    map[string]string `json:",omitempty"`
	Bytes     *uint64           `json:",omitempty"` // nil if unknown
	DeletedAt time.Time
	ExpiresAt time.Time
}

// Undelete asks for data in the trash, or data that was set aside, to become a volume again.
type Undelete struct {
	To    string `json:",omitempty"` // the volume; by default, the one that the data belonged to
	Force bool   `json:",omitempty"` // the volume may have data, which is then set aside
}

// parseTrashTime parses the value of TrashLabel.
func parseTrashTime(value string) (time.Duration, error) {
	if text, ok := strings.CutSuffix(value, "d"); ok {
		if days, err := strconv.ParseUint(text, 10, 16); err == nil {
			return time.Duration(days) * 24 * time.Hour, nil
		}
	}
	d, err := time.ParseDuration(value)
	if err != nil || d < 0 {
		return 0, errors.New("must be a duration such as 7d or 12h, or 0 to delete data at once")
	}
	return d, nil
}
