package daemon

import (
	"context"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"

	"shoal/cluster"
	"shoal/cluster/acme"
	"shoal/cluster/rpc"
	"shoal/cluster/seal"
	"shoal/internal/membership"
	"shoal/service/routeapi"
	"shoal/task/stay"
)

// provisionalCertificateTTL is the longest cache time that the leader returns for a TLS certificate that it is about to replace.
const provisionalCertificateTTL = time.Minute

// newStayKeeper returns the component that saves the node's desired state on disk. Its files are in
// directories that are removed when the node leaves the cluster.
func (h *host) newStayKeeper(plan membership.Plan, l *local, leader rpc.Target) *stay.Keeper {
	id, dir := plan.Record.Get(), h.cfg.DataDir
	return stay.New(stay.Config{
		Disk: stay.Disk{
			Path: filepath.Join(workerDir(dir), "stay"), Owner: seal.Owner{ClusterID: id.ClusterID, NodeID: id.NodeID},
			Key: plan.KeyStore.DataKey(), KeyPath: filepath.Join(cluster.TLSDir(dir), "stay.key"), Marker: h.platform.runDir("stay", dir),
		},
		Certificate: func(ctx context.Context, name string) (stay.Certificate, bool, error) {
			if !l.session.up.Load() {
				return stay.Certificate{}, false, errdefs.ErrUnavailable
			}
			a, err := routeapi.CertificateCall.Ask(ctx, leader, routeapi.CertificateQuestion{Name: name})
			if err != nil && !isLeaderRejection(err) {
				err = errdefs.ErrUnavailable.WithMessage(err.Error())
			}
			return stay.Certificate{Chain: a.Chain, Key: a.Key}, a.Again > provisionalCertificateTTL, err
		},
		Log: h.log,
	})
}

// keptCertificateAfter is how long a TLS client waits for the leader before the node falls back to a
// certificate saved on disk.
const keptCertificateAfter = 3 * time.Second

// orKeptCertificate wraps the reverse proxy's certificate requests to the leader. While the leader does not
// respond, it returns the certificates that the node has saved on disk.
func orKeptCertificate(leader rpc.Target, keeper *stay.Keeper, online func() bool) certificateSource {
	return func(ctx context.Context, q routeapi.CertificateQuestion) (routeapi.CertificateAnswer, error) {
		c, ok := keeper.Certificate(q.Name)
		if !ok || q.Protocol != "" || q.Token != "" {
			return routeapi.CertificateCall.Ask(ctx, leader, q)
		}
		if online() {
			ctx, cancel := context.WithTimeout(ctx, keptCertificateAfter)
			defer cancel()
			if a, err := routeapi.CertificateCall.Ask(ctx, leader, q); err == nil || isLeaderRejection(err) {
				return a, err
			}
		}
		return routeapi.CertificateAnswer{Answer: acme.Answer{Chain: c.Chain, Key: c.Key, Again: provisionalCertificateTTL}}, nil
	}
}
