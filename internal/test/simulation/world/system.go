package world

import (
	"cmp"
	"context"
	"io"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// System takes the place of systemd and the package manager when the leader upgrades or reboots a host.
type System struct {
	mu             sync.Mutex
	version        string
	staged         api.ReleaseFile
	rebootRequired bool
	// runID is the last run that has restarted something, and orderedBy is the daemon that got the request.
	runID     string
	orderedBy *process
}

// RequireReboot creates the host's /run/reboot-required.
func (s *System) RequireReboot() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rebootRequired = true
}

// hostAgent implements remote.Host for one daemon.
type hostAgent struct {
	process *process
	boot    string
}

func (a hostAgent) Answer(_ context.Context, request api.HostRequest) (api.HostStatus, error) {
	h := a.process.host
	s := &h.System
	s.mu.Lock()
	defer s.mu.Unlock()
	if (request.Install != "" || request.Reboot == a.boot) && request.RunID != s.runID {
		s.runID, s.orderedBy = request.RunID, a.process
		kind := api.MaintenanceReboot
		if request.Install != "" {
			kind, s.version = api.MaintenanceUpgrade, s.staged.Version
		} else {
			s.rebootRequired = false
		}
		for _, hook := range h.world.Hooks.Restart {
			hook(h, kind)
		}
	}
	return api.HostStatus{
		Version:        cmp.Or(s.version, release.Number),
		Boot:           a.boot,
		RebootRequired: s.rebootRequired,
		Installed:      request.RunID == s.runID && s.orderedBy != a.process,
		Installation: api.Installation{
			Arch: "amd64", Kind: string(release.Deb), DataFormat: 2, MaxDataFormat: release.DataFormat, Staged: s.staged,
		},
	}, nil
}

func (a hostAgent) Stage(_ context.Context, file api.ReleaseFile, content io.Reader) error {
	if err := (release.File{SHA256: file.SHA256}).Copy(io.Discard, content); err != nil {
		return err
	}
	s := &a.process.host.System
	s.mu.Lock()
	defer s.mu.Unlock()
	s.staged = file
	return nil
}
