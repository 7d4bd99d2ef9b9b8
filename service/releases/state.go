package releases

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/secret"
)

// State is a stack as a release left it.
type State struct {
	// Files are the stack's own secrets and configs, as their names meant them. Older are other versions of these that
	// services used.
	Files []api.ReleasedFile `json:",omitempty"`
	Older []api.ReleasedFile `json:",omitempty"`
	// Networks are those of the stack that its services used.
	Networks []network.CreateRequest `json:",omitempty"`
	Services []Service               `json:"-"` // by name
}

// Service is a service of a release.
type Service struct {
	Name string // the first field, by which StateWith finds its line
	// Spec has the names of its networks, which may be created again. References to secrets and configs that are not
	// the stack's have no ID: they mean the current version.
	Spec         swarm.ServiceSpec
	Images       api.ImageSet     `json:",omitzero"`
	RegistryAuth secret.Value     `json:",omitzero"`
	After        []api.Dependency `json:",omitempty"`
	// Unprepared is set if the command before its update had not succeeded.
	Unprepared bool `json:",omitempty"`
	// Followed is set if the service got its image by following it.
	Followed bool `json:",omitempty"`
	// Requester asked for the spec, and a rollback keeps their limits. Releases of fffd74c have none.
	Requester *api.Requester `json:",omitempty"`
}

// Service returns the service of a name; nil if there is none.
func (s *State) Service(name string) *Service {
	i, ok := slices.BinarySearchFunc(s.Services, name, func(s Service, name string) int { return strings.Compare(s.Name, name) })
	if !ok {
		return nil
	}
	return &s.Services[i]
}

// Limits of a State.
const (
	maxSize  = 4 << 20 // compressed
	maxFiles = 4000    // their IDs share a raft entry with other things
)

// ErrTooLarge means that a State exceeds the limits.
var ErrTooLarge = errdefs.ErrInvalidArgument.WithMessage("the stack is too large for a release")

// encode returns compressed lines of JSON: the State, and then each service.
func (s *State) encode() ([]byte, error) {
	if n := len(s.Files) + len(s.Older); n > maxFiles {
		return nil, fmt.Errorf("%w: it has %d secrets and configs, and may have %d", ErrTooLarge, n, maxFiles)
	}
	var out bytes.Buffer
	packer := gzip.NewWriter(&out)
	lines := json.NewEncoder(packer)
	err := lines.Encode(s)
	for i := 0; err == nil && i < len(s.Services); i++ {
		err = lines.Encode(&s.Services[i])
	}
	if err := errors.Join(err, packer.Close()); err != nil {
		return nil, err
	}
	if out.Len() > maxSize {
		return nil, fmt.Errorf("%w: its specs have %.1f MiB when compressed, and may have %d", ErrTooLarge, float64(out.Len())/(1<<20), maxSize>>20)
	}
	return out.Bytes(), nil
}

// State returns the state of a release.
func (s Stored) State(v *store.View) (*State, error) { return s.read(v, nil) }

// StateWith is like State, but decodes only the service of this name, if there is one.
func (s Stored) StateWith(v *store.View, service string) (*State, error) {
	name, err := json.Marshal(service)
	if err != nil {
		return nil, err
	}
	return s.read(v, append([]byte(`{"Name":`), name...))
}

// read decodes the state, with the services whose lines have a prefix.
func (s Stored) read(v *store.View, prefix []byte) (*State, error) {
	data, _ := s.File.Join(v.Chunks.Get) // gzip notices if a part is missing
	state, err := decode(data, prefix)
	if err != nil {
		return nil, fmt.Errorf("read release %d: %w", s.Number, err)
	}
	return state, nil
}

func decode(data, prefix []byte) (*State, error) {
	text, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	lines := bufio.NewReader(text)
	var state *State
	for {
		line, err := lines.ReadBytes('\n')
		switch {
		case errors.Is(err, io.EOF) && state != nil:
			return state, nil
		case err != nil:
		case state == nil:
			state = &State{}
			err = json.Unmarshal(line, state)
		case bytes.HasPrefix(line, prefix):
			state.Services = append(state.Services, Service{})
			err = json.Unmarshal(line, &state.Services[len(state.Services)-1])
		}
		if err != nil {
			return nil, err
		}
	}
}
