package volume

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// followedPair has the volumes "data" and "log" in a continuous backup, and does the leader's part.
type followedPair struct {
	t      *testing.T
	agent  *Agent
	engine *engine
	plan   api.BackupPlan
	heads  map[string]string
}

func newFollowedPair(t *testing.T) *followedPair {
	p := &followedPair{t: t, heads: map[string]string{}}
	p.agent, p.engine = newAgent(t)
	p.plan = api.BackupPlan{Target: api.BackupTarget{URL: t.TempDir()}, Passphrase: secret.New("key"), RandomKey: true}
	createRepositoryOf(t, backup.ChangesName, p.plan.Target.URL, "one", p.plan.Passphrase)
	for _, name := range []string{"data", "log"} {
		p.engine.put(name, "first")
		r, err := run(t, p.agent, api.VolumeJob{Kind: api.JobSaveBase, Backup: &p.plan, ClusterID: "one"}, name)
		must(t, err)
		p.heads[name] = r.Snapshots[0].ID
	}
	t.Cleanup(p.forget)
	return p
}

// forget drops what the node has in memory.
func (p *followedPair) forget() {
	for key, e := range p.agent.chains.volumes.entries {
		p.agent.chains.volumes.expire(key, e)
	}
	for key, e := range p.agent.chains.connections.entries {
		p.agent.chains.connections.expire(key, e)
	}
}

func (p *followedPair) round(jointPause string) error {
	job := api.VolumeJob{Kind: api.JobSaveChanges, Backup: &p.plan, ClusterID: "one", Pause: true, JointPause: jointPause}
	job.Volumes = []api.JobVolume{{Name: "log", From: p.heads["log"]}}
	job.With = []api.BackupMember{{Volume: api.JobVolume{Name: "data", From: p.heads["data"]}, Plan: p.plan}}
	r, err := p.agent.Run(p.t.Context(), job, new(atomic.Uint64))
	if err == nil {
		p.heads = map[string]string{"log": r.Snapshots[0].ID, "data": r.With[0].Snapshot.ID}
	}
	return err
}

func (p *followedPair) wantsSegments(want int) {
	p.t.Helper()
	found, err := filepath.Glob(filepath.Join(p.plan.Target.URL, backup.ChangesName, "segments", "*"))
	if err != nil || len(found) != want {
		p.t.Fatalf("the target should have %d segments: %q, %v", want, found, err)
	}
	for name, id := range p.heads {
		_, err := run(p.t, p.agent, api.VolumeJob{Kind: api.JobRestore, Backup: &p.plan, Source: name, Snapshot: id}, "copy")
		must(p.t, err)
		treetest.Same(p.t, filepath.Join(p.engine.data(restorePrefix+"copy"), dataDir), treetest.Describe(p.t, p.engine.data(name)))
	}
}

func TestChangesOfAllVolumesTakeOneObject(t *testing.T) {
	p := newFollowedPair(t)
	p.engine.put("data", "second")
	p.engine.put("log", "second")
	must(t, p.round(""))
	p.wantsSegments(1)

	p.engine.users["data"] = []task.VolumeUser{{Name: "cannot be paused", Writes: true}}
	must(t, p.round(""))
	p.forget()
	must(t, p.round(""))
	p.wantsSegments(1)

	p.engine.put("log", "third")
	if err := p.round(""); err == nil {
		t.Fatal("changes were stored without a pause")
	}
	clear(p.engine.users)
	must(t, p.round(""))
	p.wantsSegments(2)
}

func TestChangesContinueTheSnapshotThatTheLeaderKnows(t *testing.T) {
	p := newFollowedPair(t)
	known := p.heads
	p.engine.put("data", "second")
	must(t, p.round(""), os.RemoveAll(filepath.Join(p.plan.Target.URL, backup.ChangesName, "segments")))
	lost := p.heads
	p.heads = known
	must(t, p.round(""))
	p.wantsSegments(1)

	p.heads = lost
	if err := p.round(""); api.ReasonOf(err).Code != api.ReasonChangesLost {
		t.Errorf("continuing a lost segment: %v", err)
	}
}

func TestIdleNodeNoticesAChangeDuringAJointPause(t *testing.T) {
	p := newFollowedPair(t)
	must(t, p.round(""))
	for _, isChanged := range []bool{false, true} {
		ended := make(chan error, 1)
		go func() { ended <- p.round("p1") }()
		must(t, p.agent.takePauseSteps(t.Context(), "p1", api.PauseStarted, api.PauseGathered, api.PauseCatchUp, api.PauseReady))
		if isChanged {
			p.engine.put("data", "second")
		}
		must(t, p.agent.takePauseSteps(t.Context(), "p1", api.PauseFreeze, api.PauseFrozen, api.PauseResume))
		if err := <-ended; errors.Is(err, errWritersChanged) != isChanged || (err != nil) != isChanged {
			t.Errorf("changed: %t, and the job has ended with %v", isChanged, err)
		}
	}
}

func TestSingleFileIsIdleWhileItsNeighborsChange(t *testing.T) {
	p := newFollowedPair(t)
	dir := t.TempDir()
	file := api.JobVolume{Name: "file", HostPath: filepath.Join(dir, "app.db")}
	job := api.VolumeJob{Kind: api.JobSaveBase, Backup: &p.plan, ClusterID: "one", Pause: true}
	save := func(name, text string) string {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		job.Volumes = []api.JobVolume{file}
		r, err := p.agent.Run(t.Context(), job, new(atomic.Uint64))
		must(t, err)
		job.Kind, file.From = api.JobSaveChanges, r.Snapshots[0].ID
		return file.From
	}
	save("app.db", "first")
	second := save("app.db", "second")
	if id := save("other", "text"); id != second {
		t.Errorf("another file has caused the segment %s", id)
	}
	_, err := run(t, p.agent, api.VolumeJob{Kind: api.JobRestore, Backup: &p.plan, Source: "file", Snapshot: save("app.db", "third")}, "copy")
	must(t, err)
	if text, err := os.ReadFile(filepath.Join(p.engine.data(restorePrefix+"copy"), dataDir, "app.db")); string(text) != "third" {
		t.Errorf("restored %q, %v", text, err)
	}
}
