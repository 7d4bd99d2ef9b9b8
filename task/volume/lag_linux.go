package volume

import (
	"errors"
	"fmt"

	"github.com/shoal-cluster/shoal/task/volume/tree"
	"github.com/shoal-cluster/shoal/task/volume/writes"
)

// WhyReplicationLags says for which volumes in dir the kernel or the file system slows continuous replication down, and what
// helps. It returns "" if a round costs only what has changed.
func WhyReplicationLags(dir string) string {
	return describeLag(tree.CheckTracking(dir), writes.Check(dir))
}

// describeLag takes the reasons why changed files and written ranges cannot be tracked.
func describeLag(filesErr, rangesErr error) string {
	switch {
	case filesErr != nil:
		return fmt.Sprintf("each round checks all files (%v): use ext4 and Linux 6.4 or later for a large volume", filesErr)
	case errors.Is(rangesErr, writes.ErrDirectIO):
		return "each round reads whole files that get direct I/O, such as the tables of MariaDB and MySQL: use Linux 6.4 or later for them"
	case rangesErr != nil:
		return fmt.Sprintf("each round reads the changed files whole (%v): use ext4 and Linux 6.4 or later for a large database", rangesErr)
	}
	return ""
}
