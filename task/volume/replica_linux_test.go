package volume

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
)

// pair is the home node of volume "a", and the node with its replica.
type pair struct {
	t             *testing.T
	home, replica *Agent
	from, to      *engine
	volume        api.JobVolume
}

func newPair(t *testing.T) *pair {
	p := &pair{t: t, volume: api.JobVolume{Name: "a", Labels: map[string]string{api.CopiesLabel: "2"}}}
	p.home, p.from = newAgent(t)
	p.replica, p.to = newAgent(t)
	p.replica.Caller = func(*http.Request) (string, error) { return "home", nil }
	p.replica.Permit = func(context.Context, api.CopyPermission) error { return nil }
	server := httptest.NewUnstartedServer(http.HandlerFunc(p.replica.Receive))
	server.EnableHTTP2 = true
	server.Config.ConnContext = rpc.ConnContext
	server.StartTLS()
	t.Cleanup(server.Close)
	p.home.Exchange = func(ctx context.Context, _, _ string, body io.Reader) (io.ReadCloser, error) {
		return exchange(ctx, server, body)
	}
	p.from.put("a", "rows")
	p.identify(api.DataIdentity{}.Next(occasion))
	return p
}

func exchange(ctx context.Context, server *httptest.Server, body io.Reader) (io.ReadCloser, error) {
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, server.URL+CopyStream.Path, body)
	// As between nodes, each transfer has its own connection, which the receiver may close.
	response, err := server.Client().Transport.(*http.Transport).Clone().RoundTrip(request)
	if err != nil {
		return nil, err
	}
	return response.Body, nil
}

func (p *pair) identify(data api.DataIdentity) {
	p.volume.Data = data
	must(p.t, runOn(p.t, p.home, api.VolumeJob{Kind: api.JobIdentify}, p.volume))
}

func (p *pair) send() error {
	return runOn(p.t, p.home, api.VolumeJob{Kind: api.JobSend, Guarded: true}, p.volume)
}

func (p *pair) replicaFacts() api.ReplicaFacts {
	found, err := p.replica.Inspect(p.t.Context(), []string{"a"}, false)
	must(p.t, err)
	return *found.Volumes["a"].Replica
}

func (p *pair) replicaHas(name string) bool {
	return exists(filepath.Join(p.to.data(copyPrefix+"a"), dataDir, name))
}

func TestReplicaKeepsNewerData(t *testing.T) {
	p := newPair(t)
	older := p.volume.Data
	p.identify(older.Next(occasion))
	must(t, p.send())
	if r := p.replicaFacts(); r.Data.ID != p.volume.Data.ID || r.At.IsZero() {
		t.Fatalf("%+v", r)
	}
	must(t, os.Remove(filepath.Join(p.from.dir, "a", recordFile)))
	p.identify(older)
	if err := p.send(); err == nil || errdefs.IsUnavailable(err) || !strings.Contains(err.Error(), "does not know yet") {
		t.Errorf("a transfer of older data: %v", err)
	}
	if err := runOn(t, p.replica, api.VolumeJob{Kind: api.JobDropCopy}, p.volume); err == nil || !p.replicaHas("file") {
		t.Errorf("a removal: %v", err)
	}
}

// TestEarlierReplicaIsGuarded checks that a replica without api.PruneGuardOption becomes protected from a
// prune, without being transferred again.
func TestEarlierReplicaIsGuarded(t *testing.T) {
	p := newPair(t)
	p.to.putCopy("a", "v1", "rows")
	p.to.prunable[copyPrefix+"a"] = true
	replica, err := p.replica.replicaFor(t.Context(), offer{Volume: "a", Data: p.volume.Data})
	must(t, err)
	if replica.Prunable || len(trashOf(t, p.replica)) > 0 {
		t.Errorf("%+v, with the trash %+v", replica, trashOf(t, p.replica))
	}
	_, err = run(t, p.replica, api.VolumeJob{Kind: api.JobActivate, Version: "v1"}, "a")
	if err != nil || p.to.text("a") != "rows" {
		t.Errorf("the replica is not whole: %v", err)
	}
}

// TestReplicaNamesWhatItLeavesOut checks that replication reports the entries that it skips, and that a move
// fails instead of skipping any.
func TestReplicaNamesWhatItLeavesOut(t *testing.T) {
	p := newPair(t)
	dir, err := os.OpenRoot(p.from.data("a"))
	must(t, err)
	name := strings.Repeat("d", 250)
	for range 140 { // a path of 35,000 bytes
		must(t, dir.Mkdir(name, 0o755))
		inner, err := dir.OpenRoot(name)
		must(t, err, dir.Close())
		dir = inner
	}
	must(t, dir.Close())
	if _, err := run(t, p.home, api.VolumeJob{Kind: api.JobSend}, "a"); err == nil {
		t.Error("a move leaves a path out")
	}
	r, err := run(t, p.home, api.VolumeJob{Kind: api.JobSend, SkipUnsupported: true}, "a")
	if err != nil || len(r.Warnings) != 1 || !p.replicaHas("file") {
		t.Errorf("%q, %v", r.Warnings, err)
	}
}

// TestRefusedOffer checks that when the receiver refuses a transfer, the sender reports the receiver's reason
// instead of a missing index.
func TestRefusedOffer(t *testing.T) {
	p := newPair(t)
	p.replica.Permit = func(context.Context, api.CopyPermission) error { return errors.New("not the home") }
	if err := p.send(); !errdefs.IsUnavailable(err) || !strings.Contains(err.Error(), "not the home") {
		t.Error(err)
	}
}
