package daemon

import (
	"context"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"

	"shoal/cluster"
	"shoal/cluster/acme"
	"shoal/cluster/membership"
	"shoal/cluster/seal"
	"shoal/task/stay"
)

// leaderCall sends a request to the leader.
type leaderCall = func(ctx context.Context, path string, in, out any) error

// provisional is how soon the leader wants to be asked again for a certificate that it is about to replace, at most.
const provisional = time.Minute

// newStayKeeper returns what keeps the node's state on disk. Its files are in directories that leaving removes.
func (h *host) newStayKeeper(plan membership.Plan, l *local, leader leaderCall) *stay.Keeper {
	id, dir := plan.Record.Get(), h.cfg.DataDir
	return stay.New(stay.Config{
		Disk: stay.Disk{
			Path: filepath.Join(workerDir(dir), "stay"), Owner: seal.Owner{ClusterID: id.ClusterID, NodeID: id.NodeID},
			Key: plan.KeyStore.DataKey(), KeyPath: filepath.Join(cluster.TLSDir(dir), "stay.key"), Marker: runDir("stay", dir),
		},
		Certificate: func(ctx context.Context, name string) (stay.Certificate, bool, error) {
			if !l.session.up.Load() {
				return stay.Certificate{}, false, errdefs.ErrUnavailable
			}
			var a certificateAnswer
			err := leader(ctx, pathCertificate, certificateQuestion{Name: name}, &a)
			if err != nil && !refused(err) {
				err = errdefs.ErrUnavailable.WithMessage(err.Error())
			}
			return stay.Certificate{Chain: a.Chain, Key: a.Key}, a.Again > provisional, err
		},
		Log: h.log,
	})
}

// keptCertificateAfter is how long a client waits for the leader if the node has kept a certificate.
const keptCertificateAfter = 3 * time.Second

// orKeptCertificate answers the router's questions for certificates with those that the node has kept,
// while the leader does not.
func orKeptCertificate(leader leaderCall, keeper *stay.Keeper, online func() bool) leaderCall {
	return func(ctx context.Context, path string, in, out any) error {
		q := in.(certificateQuestion)
		c, ok := keeper.Certificate(q.Name)
		if !ok || q.Protocol != "" || q.Token != "" {
			return leader(ctx, path, in, out)
		}
		if online() {
			ctx, cancel := context.WithTimeout(ctx, keptCertificateAfter)
			defer cancel()
			if err := leader(ctx, path, in, out); err == nil || refused(err) {
				return err
			}
		}
		*out.(*certificateAnswer) = certificateAnswer{Answer: acme.Answer{Chain: c.Chain, Key: c.Key, Again: provisional}}
		return nil
	}
}
