//go:build linux

package daemon

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/internal/doctor/collect"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/task/images"
	"github.com/shoal-cluster/shoal/task/stay"
	"github.com/shoal-cluster/shoal/task/volume"
)

// TestWhoMayCallAWorker sends requests for all worker and manager endpoints to a worker node, with every kind
// of client.
func TestWhoMayCallAWorker(t *testing.T) {
	f := newFleet(t)
	now, foreign := time.Now(), newRoot(t)
	creds := issue(t, f.root, "w0", ca.RoleWorker, now)
	node := cluster.NewNode(cluster.NodeConfig{DataDir: f.dir + "/w0", Credentials: creds, ListenAddr: "127.0.0.1:0"})
	var state atomic.Pointer[api.NodeState]
	self := &api.Node{Meta: api.Meta{ID: "w0"}}
	state.Store(&api.NodeState{Node: self, Peers: map[string]api.Peer{
		"m1": {NodeID: "m1", Manager: true}, "w1": {NodeID: "w1"}, "demoted": {NodeID: "demoted"},
	}})

	own := unusedWorkerEndpoints()
	paths := []string{
		collect.ProbeCall.Path, collect.ConnectBackCall.Path, membership.EpochCall.Path, stay.ConfirmCall.Path,
		images.DescribeCall.Path, images.SendCall.Path, volume.CopyStream.Path, volume.PointStream.Path,
	}
	if len(own) != len(paths) {
		t.Errorf("a worker answers %+v", own)
	}
	for i := range own {
		who := rpc.Nodes
		if paths[i] == membership.EpochCall.Path {
			who = rpc.Certified
		}
		if own[i].Method+" "+own[i].Pattern != "POST "+paths[i] || own[i].Who != who || own[i].Where != rpc.AnyNode {
			t.Errorf("a worker answers %+v", own[i])
		}
		own[i].Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "reached") })
	}
	// Add endpoints that a worker should not have, to simulate a programming mistake.
	own = append(own,
		rpc.Stream{Path: "/stray/join", Who: rpc.Anyone, Where: rpc.AnyNode}.Handle(own[0].Handler),
		rpc.Stream{Path: "/stray/lock", Who: rpc.OnlyManagers, Where: rpc.AnyNode}.Handle(own[0].Handler),
		rpc.Stream{Path: "/stray/session", Who: rpc.Nodes, Where: rpc.Leader}.Handle(own[0].Handler),
	)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = node.Run(ctx) })
	running.Go(func() { _ = rpc.Serve(ctx, node.Port, rpc.WorkerRules(state.Load), own, zap.NewNop()) })
	t.Cleanup(func() { cancel(); running.Wait() })
	<-node.Port.Ready()
	addr := node.Port.Addr().String()

	const (
		member, stranger, removed = "200 reached", "401", "403"
		barred                    = "no answer"
	)
	peers := map[*peer]string{
		{name: "no certificate"}: stranger,
		{name: "worker", creds: issue(t, f.root, "w1", ca.RoleWorker, now)}:                                member,
		{name: "itself", creds: creds}:                                                                     member,
		{name: "manager", creds: issue(t, f.root, "m1", ca.RoleManager, now)}:                              member,
		{name: "demoted manager", creds: issue(t, f.root, "demoted", ca.RoleManager, now)}:                 member,
		{name: "foreign worker", creds: issue(t, foreign, "w1", ca.RoleWorker, now)}:                       barred,
		{name: "foreign manager", creds: issue(t, foreign, "m1", ca.RoleManager, now)}:                     barred,
		{name: "expired worker", creds: issue(t, f.root, "w1", ca.RoleWorker, now.Add(-200*24*time.Hour))}: barred,
		{name: "removed worker", creds: issue(t, f.root, "gone", ca.RoleWorker, now)}:                      removed,
		{name: "removed manager", creds: issue(t, f.root, "gone", ca.RoleManager, now)}:                    removed,
	}
	elsewhere := allEndpoints(&manager{})
	for p, want := range peers {
		rt := p.transport(addr)
		for kind, header := range map[string]http.Header{"": nil, ", with forged headers": forged} {
			for _, path := range paths {
				want := want
				if want == removed && path == membership.EpochCall.Path {
					want = member
				}
				if got := call(f.context(), rt, http.MethodPost, path, header); !strings.HasPrefix(got, want) || want != member && strings.Contains(got, "reached") {
					t.Errorf("%s%s: %s: %q, want %q", p.name, kind, path, got, want)
				}
			}
			for _, path := range []string{"/stray/join", "/stray/lock", "/stray/session"} {
				if got := call(f.context(), rt, http.MethodPost, path, header); strings.Contains(got, "reached") {
					t.Errorf("%s%s: %s: %q", p.name, kind, path, got)
				}
			}
			for _, e := range elsewhere {
				methods, path := requests(e)
				if slices.Contains(paths, e.Pattern) {
					methods = []string{http.MethodGet, http.MethodPut}
				}
				for _, method := range methods {
					got := call(f.context(), rt, method, path, header)
					if strings.Contains(got, "reached") || want != barred && !strings.HasPrefix(got, "404") && !strings.HasPrefix(got, "405") {
						t.Errorf("%s%s: %s %s: %q", p.name, kind, method, path, got)
					}
				}
			}
		}
		rt.CloseIdleConnections()
		if letIn(addr, p.config(cluster.ProtocolRaft), false) {
			t.Errorf("%s: a worker speaks raft", p.name)
		}
	}

	state.Store(&api.NodeState{Node: self, Peers: map[string]api.Peer{"m1": {NodeID: "m1", Manager: true}}})
	for p, want := range peers {
		if p.name != "worker" {
			continue
		}
		rt := p.transport(addr)
		if got := call(f.context(), rt, http.MethodPost, collect.ProbeCall.Path, nil); want != member || !strings.HasPrefix(got, removed) {
			t.Errorf("removed meanwhile: %q", got)
		}
		rt.CloseIdleConnections()
	}
}
