package daemon

import (
	"context"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/lb/certstore"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/task/stay"
)

// newStayKeeper returns the component that saves the node's desired state on disk. Its files are in
// directories that are removed when the node leaves the cluster.
func (a *assembly) newStayKeeper() *stay.Keeper {
	dir := a.cfg.DataDir
	return stay.New(stay.Config{
		Disk: stay.Disk{
			Path: filepath.Join(workerDir(dir), "stay"), Owner: seal.Owner{ClusterID: a.id.ClusterID, NodeID: a.id.NodeID},
			Key: a.plan.KeyStore.DataKey(), KeyPath: filepath.Join(cluster.TLSDir(dir), "stay.key"), Marker: a.platform.runDir("stay", dir),
		},
		Ask: func(ctx context.Context, p api.Peer, q stay.Question) (stay.Answer, error) {
			return stay.ConfirmCall.Ask(ctx, a.peers.client.ToNode(p.NodeID, p.Addr), q)
		},
		HasLeader: func() bool {
			_, _, isKnown := a.peers.client.Leader()
			return isKnown || a.local.session.up.Load()
		},
		WasRemoved: func() bool { return a.client.Removed() != "" },
		StartTasks: a.local.worker.ResumeAll,
		Log:        a.log,
	})
}

// newCertificateStore returns the component that fetches the certificates of all routes.
func (a *assembly) newCertificateStore() *certstore.Store {
	leader := func(ctx context.Context, r rpc.Request) error {
		if !a.local.session.up.Load() {
			return errdefs.ErrUnavailable
		}
		err := a.peers.client.ToLeader(ctx, r)
		if err != nil && !isLeaderRejection(err) {
			return errdefs.ErrUnavailable.WithMessage(err.Error())
		}
		return err
	}
	return certstore.New(certstore.Config{
		Changes: func(ctx context.Context, have []string) (api.CertificateChanges, error) {
			return routeapi.CertificateChangesCall.Ask(ctx, leader, have)
		},
		Serve:   a.mesh.http.SetCertificates,
		Changed: a.keeper.SetCertificates,
		Log:     a.log.Named("certificates"),
	})
}

// keptCertificateAfter is how long a TLS client waits for the leader before the node falls back to a
// certificate that it has.
const keptCertificateAfter = 3 * time.Second

// keptCertificateTTL is how long the reverse proxy uses such a certificate before it asks again.
const keptCertificateTTL = time.Minute

// orKeptCertificate wraps the reverse proxy's certificate requests to the leader. While the leader does not
// respond, it returns the certificates that the node has.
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
		return routeapi.CertificateAnswer{Answer: acme.Answer{Chain: c.Chain, Key: c.Key, Again: keptCertificateTTL}}, nil
	}
}
