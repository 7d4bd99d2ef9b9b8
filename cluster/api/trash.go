package api

import (
	"errors"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

const (
	// TrashPrefix is the name prefix of Docker volumes in the trash, which hold data that shoal no longer needs.
	TrashPrefix = "shoal-trash."
	// DefaultTrashTime is how long volume data is kept in the trash by default.
	DefaultTrashTime = 7 * 24 * time.Hour
	// PruneGuardOption and PruneGuardValue form a volume driver option that sets no quota. Its only effect is
	// to protect the volume, because "docker volume prune" and "docker system prune" skip volumes that have
	// any driver option.
	PruneGuardOption, PruneGuardValue = "size", "0"
)

// TrashEntry describes volume data that a node keeps in the trash for a while before deleting it permanently.
type TrashEntry struct {
	Name   string // Name is the name of the Docker volume that holds the data.
	Volume string // Volume is the name of the volume that the data belonged to.
	Node   string `json:",omitempty"` // The leader sets Node and NodeID.
	NodeID string `json:",omitempty"`
	Reason string
	// Labels are the labels of the original volume.
	Labels    map[string]string `json:",omitempty"`
	Bytes     *uint64           `json:",omitempty"` // Bytes is nil if the size is unknown.
	DeletedAt time.Time
	ExpiresAt time.Time
	// Hostnames are the hostnames under which the data was written.
	Hostnames []DataHostname `json:",omitempty"`
	// ScheduledTo has the target URLs of the volume's backup schedules. Their credentials are never stored in the trash.
	ScheduledTo []string `json:",omitempty"`
	// SetAside is true for data that a restore, a failover or a conflict has replaced. It has an ExpiresAt only if it
	// equals the data that replaced it.
	SetAside bool `json:",omitempty"`
}

// Undelete is a request to restore a volume from data that is in the trash or was set aside.
type Undelete struct {
	To string `json:",omitempty"` // To is the volume to restore into. It defaults to the volume that the data belonged to.
	// Force allows restoring into a volume that already has data. The existing data is then set aside.
	Force bool `json:",omitempty"`
	// DryRun checks the request and returns what it would replace, but changes nothing.
	DryRun bool `json:",omitempty"`
}

// parseTrashTime parses the value of TrashLabel, which is how long deleted volume data is kept in the trash.
func parseTrashTime(value string) (time.Duration, error) {
	d, err := parse.Duration(value)
	if err != nil || d < 0 {
		return 0, errors.New("must be a duration such as 7d or 12h, or 0 to delete data at once")
	}
	return d, nil
}
