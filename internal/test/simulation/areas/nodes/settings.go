package nodes

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// setting is a flag of "swarm update".
type setting struct {
	flag string
	// values are written as read returns them.
	values []string
	read   func(*swarm.Spec) any
}

func settings() []setting {
	label := func(name string) func(*swarm.Spec) any {
		return func(s *swarm.Spec) any { return s.Labels[api.SettingPrefix+name] }
	}
	return []setting{
		{"snapshot-interval", []string{"10", "40"}, func(s *swarm.Spec) any { return s.Raft.SnapshotInterval }},
		{"max-snapshots", []string{"0", "2"}, func(s *swarm.Spec) any { return valueOf(s.Raft.KeepOldSnapshots) }},
		{"task-history-limit", []string{"1", "2", "10"}, func(s *swarm.Spec) any { return valueOf(s.Orchestration.TaskHistoryRetentionLimit) }},
		{"dispatcher-heartbeat", []string{"5s", "6s"}, func(s *swarm.Spec) any { return s.Dispatcher.HeartbeatPeriod }},
		{"cert-expiry", []string{"1h0m0s", "720h0m0s"}, func(s *swarm.Spec) any { return s.CAConfig.NodeCertExpiry }},
		{"node-down-after", []string{"3s", "10s"}, label("node-down-after")},
		{"offline-secrets", []string{"true"}, label("offline-secrets")},
		{"backup-every", []string{"25h0m0s"}, label("backup-every")},
		{"image-gc", []string{"80%"}, label("image-gc")},
		{"log-driver", []string{"json-file", "local"}, func(s *swarm.Spec) any { return valueOf(s.TaskDefaults.LogDriver).Name }},
	}
}

func valueOf[T any](pointer *T) (value T) {
	if pointer != nil {
		value = *pointer
	}
	return value
}

func (a *area) settingsActions() []play.Action {
	return []play.Action{
		{Name: "cluster-update", Weight: 3, Draw: drawUpdate, Do: a.shared(a.update)},
		{Name: "ca-rotate", Weight: 3, Draw: a.drawRotation, Do: a.shared(a.rotateRoot)},
	}
}

func drawUpdate(d *play.Draft) (args story.Args, ok bool) {
	for _, s := range settings() {
		if d.Chance(0.3) {
			args = args.With(s.flag, play.OneOf(d, s.values...))
		}
	}
	return args, len(args) > 0
}

// update changes the settings that the step names, and requires that the cluster has them after a reported success.
func (a *area) update(r *play.Run, args story.Args) {
	a.updating.Lock()
	defer a.updating.Unlock()
	command := []string{"swarm", "update"}
	for _, arg := range args {
		command = append(command, "--"+arg.Key+"="+arg.Value)
	}
	if outcome := run(r, command...); !outcome.OK() || !isCalm(r, outcome.Began) {
		return
	}
	spec := r.State().Cluster().Spec
	for _, s := range settings() {
		if found := fmt.Sprint(s.read(&spec)); args.Has(s.flag) && found != args.Get(s.flag) {
			r.Violationf(settingsChecker, "swarm update --%s=%s exited with 0, but the setting is %q", s.flag, args.Get(s.flag), found)
		}
	}
}

func (a *area) drawRotation(d *play.Draft) (story.Args, bool) {
	a.needService(d)
	return sometimes(d, nil, 0.5, "detach", true), true
}

// rotateRoot replaces the root CA. After a reported success, the cluster must have another root, and all containers must still run.
func (a *area) rotateRoot(r *play.Run, args story.Args) {
	if args.Bool("detach") {
		run(r, "swarm", "ca", "--rotate", "--detach")
		return
	}
	old, before := r.State().Cluster().RootCA.Cert, a.noteContainers(r)
	if !run(r, "swarm", "ca", "--rotate", "--quiet").OK() {
		return
	}
	r.Reach("checked: the root CA was rotated")
	if bytes.Equal(old, r.State().Cluster().RootCA.Cert) && isCalm(r, before.began) {
		r.Violationf(settingsChecker, "swarm ca --rotate exited with 0, but the cluster has the same root")
	}
	a.checkContainers(r, before, 0, "the rotation of the root CA")
}

// noteRotation is the hook that records when the root CA was being rotated.
func (a *area) noteRotation(_ context.Context, _ *world.Host, view *store.View) {
	if c := view.Cluster(); c != nil && c.RootCA.Rotation != nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.rotatingAt = time.Now()
	}
}
