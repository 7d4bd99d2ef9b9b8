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

	"shoal/cli/command"
	"shoal/internal/atomicfile"
	"shoal/internal/secret"
)

// journal has what a node must remember while it is in neither cluster, and for its way back. Everything else is
// in labels of the clusters.
type journal struct {
	Swarm    string // ID of the old cluster
	Node     Node
	Nodes    int // of the old cluster, when the move began
	Managers []string
	Token    secret.Value // lets managers join the old cluster
	// Join is a manager of the new cluster, with a token; without one, this node begins the cluster.
	Join      string       `json:",omitempty"`
	JoinToken secret.Value `json:",omitzero"`
	// Objects are those of the old cluster with the data of secrets. Once the new cluster has them, only the names of the
	// services whose data is here remain.
	Objects Objects
	// Next are the nodes that have yet to move.
	Next []Node
	// Broken are the services that did not run as they should before the move began; null if that is not known yet.
	Broken []string
	// Leaving is set when nothing runs on this node any more, and it gives up its role in the old cluster.
	Leaving bool `json:",omitempty"`
	// Done is set when the node serves in the new cluster.
	Done bool
}

func journalPath() string {
	return filepath.Join(command.Env("SHOAL_DATA_DIR", command.DefaultDataDir), "import.json")
}

// readJournal returns nil if this node has none.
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
		return fmt.Errorf("keep the state of the move: %w", err)
	}
	return nil
}

func removeJournal() error {
	if err := os.Remove(journalPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// planned returns a service of the plan, or nil.
func (j *journal) planned(service string) *Service {
	i := slices.IndexFunc(j.Objects.Services, func(s Service) bool { return s.Spec.Name == service })
	if i < 0 {
		return nil
	}
	return &j.Objects.Services[i]
}

// home reports whether a service runs only once, and on this node.
func (j *journal) home(service string) bool {
	s := j.planned(service)
	return s != nil && s.Home == j.Node.Name
}

// homes returns what the way back needs of the objects.
func (j *journal) homes() (out Objects) {
	for _, s := range j.Objects.Services {
		if s.Home == j.Node.Name {
			out.Services = append(out.Services, Service{Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: s.Spec.Name}}, Home: s.Home})
		}
	}
	return out
}
