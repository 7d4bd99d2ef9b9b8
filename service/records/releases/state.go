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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// State is the saved state of a stack at the end of a release.
type State struct {
	// Files lists the stack's own secrets and configs, in the versions that were current at the time of the
	// release. Older lists other versions of these secrets and configs that services still used.
	Files []api.ReleasedFile `json:",omitempty"`
	Older []api.ReleasedFile `json:",omitempty"`
	// Networks lists the stack's own networks that its services used.
	Networks []network.CreateRequest `json:",omitempty"`
	// Volumes declares the data that several services use.
	Volumes  []api.VolumeSpec `json:",omitempty"`
	Services []Service        `json:"-"` // sorted by name
	// Sources is what the stack's last deployment had read, with the values of the stack's variables.
	Sources *api.ComposeSources `json:",omitempty"`
}

// Service is a service as it is saved in a release.
type Service struct {
	Name string // must be the first field, because StateWith finds the service's JSON line by this prefix
	// Spec refers to networks by name, because a network may be recreated with a new ID. References to
	// secrets and configs from outside the stack have no ID, and resolve to the current version.
	Spec         swarm.ServiceSpec
	Images       api.ImageSet     `json:",omitzero"`
	RegistryAuth secret.Value     `json:",omitzero"`
	After        []api.Dependency `json:",omitempty"`
	// Unprepared is set if the service's pre-update command had not succeeded.
	Unprepared bool `json:",omitempty"`
	// Completed is set if the service is a job without a schedule that had completed.
	Completed bool `json:",omitempty"`
	// Followed is set if the service got its image from an automatic image update.
	Followed bool `json:",omitempty"`
	// Rollout is the ID of the service's last rollout when the release was saved.
	Rollout string `json:",omitempty"`
	// Requester is the user who submitted the spec. A rollback keeps that user's restrictions. It is nil
	// if that user is unknown.
	Requester *api.Requester `json:",omitempty"`
	// RanBeside is set by DownServices; see writers.RanBesideLabel.
	RanBeside []string `json:"-"`
}

// Service returns the service with the given name, or nil if there is none.
func (s *State) Service(name string) *Service {
	i, ok := slices.BinarySearchFunc(s.Services, name, func(s Service, name string) int { return strings.Compare(s.Name, name) })
	if !ok {
		return nil
	}
	return &s.Services[i]
}

// These constants limit the size of the stack state that a release can store.
const (
	maxSize  = 4 << 20 // bytes after compression
	maxFiles = 4000    // the IDs of the secrets and configs must fit in one raft entry together with other data
)

// ErrTooLarge means that the state of a stack exceeds the size limits of a release.
var ErrTooLarge = errdefs.ErrInvalidArgument.WithMessage("the stack is too large for a release")

// ErrUnreadable means that the stored state of a release is damaged.
var ErrUnreadable = errors.New("cannot read release")

// encode returns the state as gzip-compressed JSON lines: one line for the State, followed by one line for
// each service.
func (s *State) encode() ([]byte, error) {
	if n := len(s.Files) + len(s.Older); n > maxFiles {
		return nil, fmt.Errorf("%w: it has %d secrets and configs, and the limit is %d", ErrTooLarge, n, maxFiles)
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
		return nil, fmt.Errorf("%w: its compressed specs take %.1f MiB, and the limit is %d", ErrTooLarge, float64(out.Len())/(1<<20), maxSize>>20)
	}
	return out.Bytes(), nil
}

// StateOf returns the state of a release.
func StateOf(v *store.View, r *api.StoredRelease) (*State, error) { return read(v, r, nil) }

// StateWith returns the stack state that is saved in a release, but decodes only the service with the given
// name, if the release has such a service.
func StateWith(v *store.View, r *api.StoredRelease, service string) (*State, error) {
	name, err := json.Marshal(service)
	if err != nil {
		return nil, err
	}
	return read(v, r, append([]byte(`{"Name":`), name...))
}

// read decodes the state of a release, including only the services whose JSON lines start with prefix.
func read(v *store.View, r *api.StoredRelease, prefix []byte) (*State, error) {
	data, _ := api.JoinChunks(r.StateChunks, r.StateSize, v.Chunks.Get) // gzip decoding fails later if a chunk is missing
	state, err := decode(data, prefix)
	if err != nil {
		return nil, fmt.Errorf("%w %d: %w", ErrUnreadable, r.Number, err)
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
