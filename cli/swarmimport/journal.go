package swarmimport

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// journal holds the migration state that a node must remember while it is in neither cluster, and that it
// needs to return to the old Docker Swarm cluster. All other migration state is stored in labels in the two
// clusters.
type journal struct {
	Swarm    string // The ID of the old Docker Swarm cluster.
	Node     Node
	Nodes    int // The number of nodes in the old cluster when the migration started.
	Managers []string
	Token    secret.Value // The manager join token of the old cluster.
	// Join is the address of a manager of the new cluster, and JoinToken is the token for joining it. If Join
	// is empty, this node creates the new cluster.
	Join      string       `json:",omitempty"`
	JoinToken secret.Value `json:",omitzero"`
	// Objects are the objects of the old cluster, including the data of secrets. Once the new cluster has
	// these objects, only the names of the services whose data is on this node are kept.
	Objects Objects
	// Next lists the nodes that have not migrated yet.
	Next []Node
	// Broken lists the services that were already not running properly before the migration started. It is
	// null if this has not been determined yet.
	Broken []string
	// Leaving is set when no tasks run on this node any more and the node is giving up its manager role in
	// the old cluster.
	Leaving bool `json:",omitempty"`
	// Done is set when the node is running in the new cluster.
	Done bool
}

func journalPath() string {
	return filepath.Join(command.Env("SHOAL_DATA_DIR", command.DefaultDataDir), "import.json")
}

// readJournal reads the saved migration state. It returns nil if this node has no saved state.
func readJournal() (*journal, error) {
	raw, err := os.ReadFile(journalPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	j := &journal{}
	if err := json.Unmarshal(raw, j); err != nil {
		return nil, fmt.Errorf("%s: %w", journalPath(), err)
	}
	return j, nil
}

func (j *journal) write() error {
	raw, err := json.Marshal(j)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(journalPath()), 0o700)
	}
	if err == nil {
		err = atomicfile.Write(journalPath(), raw, 0o600)
	}
	if err != nil {
		return fmt.Errorf("save the migration state: %w", err)
	}
	return nil
}

func removeJournal() error {
	if err := os.Remove(journalPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// planned returns the service with this name from the migration plan, or nil.
func (j *journal) planned(service string) *Service {
	i := slices.IndexFunc(j.Objects.Services, func(s Service) bool { return s.Spec.Name == service })
	if i < 0 {
		return nil
	}
	return &j.Objects.Services[i]
}

// home reports whether a service has a single replica whose data is on this node.
func (j *journal) home(service string) bool {
	s := j.planned(service)
	return s != nil && s.Home == j.Node.Name
}

// homes returns the names of the services whose data is on this node. These names are all that the node needs
// from the objects to return to the old cluster.
func (j *journal) homes() (out Objects) {
	for _, s := range j.Objects.Services {
		if s.Home == j.Node.Name {
			out.Services = append(out.Services, Service{Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: s.Spec.Name}}, Home: s.Home})
		}
	}
	return out
}
