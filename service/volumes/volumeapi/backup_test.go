package volumeapi_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/volumes"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// directories simulates nodes that each have their own backup directory.
type directories struct {
	*world
	backups map[string][]api.VolumeSnapshot
}

func (d directories) RunVolumeJob(_ context.Context, nodeID string, job api.VolumeJob, _ func(uint64)) (r api.JobResult, err error) {
	if d.backups[nodeID] == nil {
		return r, errors.New("no backups at this target")
	}
	if job.Kind == api.JobRemoveBackup {
		d.backups[nodeID] = slices.DeleteFunc(d.backups[nodeID], func(s api.VolumeSnapshot) bool { return slices.Contains(job.Remove, s.ID) })
		r.Repository = &api.RepositoryReport{ID: nodeID, Removed: job.Remove, Pruned: true}
	}
	r.Snapshots = d.backups[nodeID]
	return r, nil
}

// afterMove returns a cluster in which the volume "data" is on n1. Each of the given nodes has one backup of
// the volume, and the first node has the oldest backup.
func afterMove(t *testing.T, nodeIDs ...string) *world {
	w := newWorld(t)
	service("db", mounts("data"))(w)
	d := directories{w, map[string][]api.VolumeSnapshot{}}
	b := &api.VolumeBackup{Plan: backupRequest().BackupPlan}
	for i, id := range nodeIDs {
		b.At = time.Date(2026, 3, 1+i, 0, 0, 0, 0, time.UTC)
		b.Locations = append(b.Locations, api.BackupLocation{NodeID: id, At: b.At})
		d.backups[id] = []api.VolumeSnapshot{{ID: "1-" + id, At: b.At}}
	}
	w.Volumes = d
	w.editVolume("data", func(v *api.Volume) { v.Backup = b })
	return w
}

func hasError(t *testing.T, err error, want string) {
	t.Helper()
	if got := controltest.ErrorText(err); (got == "") != (want == "") || !strings.Contains(got, want) {
		t.Errorf("error %q, want %q", got, want)
	}
}

func TestBackupsOnSeveralNodesAreListedAndRemoved(t *testing.T) {
	w := afterMove(t, "node2", "node1")
	all, err := volumeapi.Backups(t.Context(), w.Control, "data", api.BackupRequest{})
	if err != nil || len(all) != 2 || fmt.Sprint(all[0].Nodes, all[1].Nodes) != "[n2] [n1]" {
		t.Fatalf("%+v, %v", all, err)
	}
	_, err = volumeapi.RemoveBackups(t.Context(), w.Control, "data", api.BackupRequest{Remove: []string{"1-node2", "7-typo"}})
	hasError(t, err, `none with ID "7-typo"`)
	_, err = volumeapi.RemoveBackups(t.Context(), w.Control, "data", api.BackupRequest{Remove: []string{"1-node2"}})
	hasError(t, err, "")
	if left := w.volume("data").Backup.Locations; len(left) != 1 || left[0].NodeID != "node1" {
		t.Errorf("locations: %+v", left)
	}

	w = afterMove(t, "node2")
	w.editNode("node2", down)
	_, err = volumeapi.Backups(t.Context(), w.Control, "data", api.BackupRequest{})
	hasError(t, err, "backups up to 2026-03-01 00:00:00 UTC are on node n2, but node n2 is down")
}

func TestRestoreFindsTheNodeWithTheBackup(t *testing.T) {
	type backup = api.BackupRequest
	for _, c := range []struct {
		holders                []string
		down, to               string
		request                backup
		node, warning, refusal string
	}{
		{holders: []string{"node2"}, to: "check", node: "n2"},
		{holders: []string{"node2", "node1"}, to: "check", request: backup{Snapshot: "1-node2"}, node: "n2"},
		{holders: []string{"node2", "node1"}, to: "data", node: "n1"},
		{holders: []string{"node2"}, to: "data", refusal: "is in /backups on node n2, and node n1 does not have it: use --node n2"},
		{holders: []string{"node2"}, to: "check", request: backup{Node: "n3"}, refusal: "use --node n2"},
		{holders: []string{"node2"}, down: "node2", to: "data", refusal: "are on node n2, but node n2 is down"},
		{holders: []string{"node3", "node1"}, down: "node1", to: "data", node: "n3", warning: "node n1 has a newer backup"},
	} {
		w := afterMove(t, c.holders...)
		if c.down != "" {
			w.editNode(c.down, down)
		}
		c.request.Source = "data"
		c.request.Force = true
		started, err := volumeapi.Restore(t.Context(), w.Control, c.to, c.request)
		hasError(t, err, c.refusal)
		warnings := strings.Join(started.Warnings, "\n")
		if started.Node != c.node || (warnings == "") != (c.warning == "") || !strings.Contains(warnings, c.warning) {
			t.Errorf("%+v: %+v", c, started)
		}
	}
}

func TestBackupWarningsForMove(t *testing.T) {
	w := afterMove(t, "node1")
	warnings := func(to string) string {
		survey := volumes.NewSurvey(w.View())
		return strings.Join(volumeapi.BackupWarningsForMove(survey, volumes.Group{survey.Volume("data")}, to), "\n")
	}
	if got := warnings("node2"); !strings.Contains(got, "in /backups stay on node n1") || !strings.Contains(got, "/backups on node n2") {
		t.Errorf("to another node: %q", got)
	}
	if got := warnings("node1"); got != "" {
		t.Errorf("to the node with the backups: %q", got)
	}
}

func TestEndingAnUnknownSchedule(t *testing.T) {
	w := afterMove(t, "node1")
	w.editVolume("data", func(v *api.Volume) {
		v.Backup = api.Clone(v.Backup)
		v.Backup.Plan.Every = time.Hour
	})
	hasError(t, update("data", api.VolumeChange{NoSchedule: true, ScheduleTarget: "/far"})(w), "only to /backups")
}

func TestRestoreOfUnknownVolumeWithoutTarget(t *testing.T) {
	_, err := volumeapi.Restore(t.Context(), newWorld(t).Control, "data", api.BackupRequest{})
	hasError(t, err, "there is no cluster volume data")
}
