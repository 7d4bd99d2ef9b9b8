package ca

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/seal"
)

const (
	// checkEvery is the longest time that the certificate renewer waits between checks. A single long timer
	// is not enough, because timers stop while the machine is suspended.
	checkEvery = time.Minute
	// The backoff after a failed renewal.
	minRenewPause = time.Second
	maxRenewPause = time.Minute
	// askTimeout limits one attempt to renew the certificate through the managers. After the timeout, a
	// manager whose certificate has expired signs a new certificate itself.
	askTimeout = 10 * time.Second
)

// RenewerConfig configures a Renewer.
type RenewerConfig struct {
	Dir         string // the directory that holds the node's certificates and key
	Credentials *Credentials
	Key         *seal.Key // encrypts a manager's private key on disk; nil on a worker

	// Renew and Prove both request a new certificate from the managers, and return the root certificates and
	// the new certificate. Renew authenticates with the current certificate. Prove is for an expired
	// certificate, and authenticates by proving possession of the key.
	Renew, Prove func(ctx context.Context, request []byte) (Bundle, error)
	// Own returns this manager's local copy of the cluster object, which contains the root CA, so that the
	// manager can sign its own certificate if no other manager responds. Own is nil on a worker.
	Own func() (*api.Cluster, error)

	Log *zap.Logger
}

// Renewer keeps this node's certificate valid and keeps its trusted root certificates in sync with the
// managers. Existing connections stay open after a change, because they were verified when they were
// established.
type Renewer struct {
	cfg   RenewerConfig
	creds *Credentials
	log   *zap.Logger

	changed        notify.Chan
	desiredChanged notify.Chan
	mu             sync.Mutex
	wanted         Desired
	requested      atomic.Bool // see RenewSoon
}

// NewRenewer returns a Renewer; Run starts it.
func NewRenewer(cfg RenewerConfig) *Renewer {
	return &Renewer{cfg: cfg, creds: cfg.Credentials, log: cfg.Log.Named("certificate"), changed: notify.NewChan(), desiredChanged: notify.NewChan()}
}

// Changed returns a channel that receives a value after the node's certificate or trusted roots have been replaced.
func (k *Renewer) Changed() <-chan struct{} { return k.changed }

// Set records the trusted roots, issuer and certificate lifetime that the managers want this node to use.
func (k *Renewer) Set(t *api.Trust) {
	if t == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.wanted = Desired{Roots: t.Roots, Issuer: t.Issuer, Validity: t.Validity}
	k.desiredChanged.Notify()
}

// RenewSoon requests a new certificate, although the current one is not due for renewal.
func (k *Renewer) RenewSoon() {
	if !k.requested.Swap(true) {
		k.desiredChanged.Notify()
	}
}

// Run renews the certificate and updates the trusted roots when needed, until ctx is canceled.
func (k *Renewer) Run(ctx context.Context) error {
	backoff := reconcile.Backoff{Min: minRenewPause, Max: maxRenewPause}
	for {
		wait, err := k.step(ctx)
		if err != nil && ctx.Err() == nil {
			wait = backoff.Next()
			k.log.Warn("cannot renew this node's certificate; retrying",
				zap.Error(err), zap.Time("expires", k.creds.Expiry()), zap.Duration("pause", wait))
		} else {
			backoff.Reset()
		}
		again := time.NewTimer(wait)
		select {
		case <-ctx.Done():
			again.Stop()
			return ctx.Err()
		case <-k.desiredChanged:
		case <-again.C:
		}
		again.Stop()
	}
}

// step updates the trusted roots and renews the certificate if needed. It returns how long to wait before
// checking again.
func (k *Renewer) step(ctx context.Context) (time.Duration, error) {
	k.mu.Lock()
	wanted := k.wanted
	k.mu.Unlock()
	now := time.Now()
	a := k.creds.Next(wanted, now)
	if a.Trust {
		b := k.creds.Bundle()
		b.CAPEM = wanted.Roots
		if err := k.use(b); err != nil {
			// The current certificate is not signed by the new root CAs. Request a new certificate, which is
			// delivered together with the matching root certificates.
			k.log.Warn("cannot use the cluster's new root certificates with the current node certificate", zap.Error(err))
			a.Renew = true
		} else {
			k.log.Info("trusted root certificates changed", zap.Int("roots", len(k.creds.Roots())))
		}
	}
	if a.Renew || k.requested.Load() {
		if err := k.replace(ctx); err != nil {
			return 0, err
		}
		k.requested.Store(false)
		a = k.creds.Next(wanted, now)
	}
	return max(min(a.At.Sub(now), checkEvery), minRenewPause), nil
}

// replace gets a new node certificate from the managers. If this node is a manager, its certificate has
// expired and no other manager renews it, the node signs the certificate itself. That includes a manager that was
// demoted meanwhile: it needs a valid certificate for the session in which it learns of its demotion.
func (k *Renewer) replace(ctx context.Context) error {
	request, key, err := NewRequest()
	if err != nil {
		return err
	}
	expired := k.creds.Expired(time.Now())
	b, err := k.requestCertificate(ctx, request, expired)
	if err == nil {
		err = k.checkRole(b)
	}
	if err != nil {
		if expired && k.cfg.Own != nil && ctx.Err() == nil {
			cl, own := k.cfg.Own()
			if own == nil {
				own = k.signOwn(cl)
			}
			if own != nil {
				return errors.Join(err, own)
			}
			return nil
		}
		return err
	}
	b.KeyPEM = secret.NewBytes(key)
	if err := k.use(b); err != nil {
		return err
	}
	k.log.Info("certificate renewed", zap.Time("expires", k.creds.Expiry()))
	return nil
}

// checkRole returns an error unless a renewed certificate is for the role in which this node runs.
func (k *Renewer) checkRole(b Bundle) error {
	chain, err := ParseCertificates(b.CertPEM)
	if err != nil {
		return fmt.Errorf("read the renewed certificate: %w", err)
	}
	id, err := CertificateIdentity(chain[0])
	if err != nil {
		return err
	}
	if have := k.creds.Identity().Role; id.Role != have {
		// The certificate is for a role that this node does not have yet. When the node receives the cluster
		// state with its new role, it changes roles and gets a new certificate as part of that change.
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("this node is still a %s and must finish changing its role to %s first", have, id.Role))
	}
	return nil
}

// requestCertificate requests a new certificate from the managers. If necessary, it tries both the normal renewal and the
// renewal of an expired certificate, because this node's clock and the managers' clocks may disagree on
// whether the certificate has expired.
func (k *Renewer) requestCertificate(ctx context.Context, request []byte, expired bool) (Bundle, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	first, second := k.cfg.Renew, k.cfg.Prove
	if expired {
		first, second = second, first
	}
	b, err := first(ctx, request)
	if err == nil || !expired && !errdefs.IsUnauthorized(err) {
		return b, err
	}
	b, again := second(ctx, request)
	if again != nil {
		return Bundle{}, errors.Join(err, again)
	}
	return b, nil
}

// signOwn is the last resort for a manager whose certificate has expired. After months in which no manager
// ran, the certificates of all other managers may have expired too. Every manager has the root CA key, so
// this manager signs a new certificate for itself with the same key and role. The other managers still check
// that this node is a cluster member.
func (k *Renewer) signOwn(cl *api.Cluster) error {
	held := []api.RootCA{cl.RootCA}
	if r := cl.RootCA.Rotation; r != nil {
		held = append(held, api.RootCA{Cert: r.Cert, Key: r.Key})
	}
	for _, h := range held {
		root, err := ParseRoot(h.Cert, h.Key.Reveal())
		if err != nil {
			return fmt.Errorf("read the cluster's root CA: %w", err)
		}
		if !k.creds.Trusts(root.Cert) {
			continue
		}
		b, err := k.creds.SelfRenew(root, cl.Spec.CAConfig.NodeCertExpiry, time.Now())
		if err != nil {
			return err
		}
		if err := k.use(b); err != nil {
			return err
		}
		k.log.Warn("this manager signed its own certificate because the certificate had expired and no manager could renew it", zap.Time("expires", k.creds.Expiry()))
		return nil
	}
	return errdefs.ErrFailedPrecondition.WithMessage("this manager's certificate has expired, and the manager does not have the " +
		"private key of a root CA that it trusts: move the data directory away and join again")
}

// use saves a new certificate bundle to disk and starts using it.
func (k *Renewer) use(b Bundle) error {
	if err := Save(k.cfg.Dir, b, k.cfg.Key); err != nil {
		return err
	}
	if err := k.creds.Replace(b); err != nil {
		return err
	}
	k.changed.Notify()
	return nil
}

// Due returns when the certificate is due for renewal.
func (k *Renewer) Due() time.Time {
	k.mu.Lock()
	wanted := k.wanted
	k.mu.Unlock()
	return k.creds.Next(wanted, time.Now()).At
}

// SignOwnIfExpired lets a manager whose certificate has expired sign a new certificate for itself at startup.
// It uses the cluster state on the manager's own disk, because the managers cannot reach consensus until they
// can connect to each other. If the disk has no state yet, nothing is signed, since the other managers may
// still recognize this node.
func (k *Renewer) SignOwnIfExpired(disk func() (*api.Cluster, error)) error {
	if !k.creds.Expired(time.Now()) {
		return nil
	}
	cl, err := disk()
	if cl == nil || err != nil {
		return err
	}
	if err := k.signOwn(cl); err != nil {
		k.log.Error("this manager's certificate has expired", zap.Error(err))
	}
	return nil
}
