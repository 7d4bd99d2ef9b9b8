package membership

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

const refusalFile = "refused.json"

// Refusal records that another machine has this node's identity. While the refusal file exists, this machine
// does not take part in the cluster. Otherwise it would take over the identity with outdated data whenever
// the other machine reboots.
type Refusal struct {
	Holder string // IP address of the other machine
}

// RefusalPath returns the path of the file in a data directory that records that this machine was rejected
// because another machine has the same node identity.
func RefusalPath(dir string) string { return filepath.Join(dir, refusalFile) }

// LoadRefusal reads from the data directory the record that this machine was rejected because another machine
// has the same node identity. It returns nil if there is no such record.
func LoadRefusal(dir string) *Refusal {
	raw, err := os.ReadFile(RefusalPath(dir))
	if err != nil {
		return nil
	}
	var r Refusal
	if json.Unmarshal(raw, &r) != nil || r.Holder == "" {
		// Even if the file is damaged, its existence shows that the cluster rejected this machine because
		// another machine has the same node identity.
		r.Holder = "an unknown address"
	}
	return &r
}

// Save records in the data directory that this machine was rejected because another machine has the same node
// identity.
func (r Refusal) Save(dir string) error {
	raw, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return atomicfile.Write(RefusalPath(dir), append(raw, '\n'), 0o600)
}
