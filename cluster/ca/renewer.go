package ca

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"shoal/cluster/seal"
	"shoal/internal/api"
	"shoal/internal/notify"
	"shoal/internal/secret"
)

const (
	// checkEvery bounds how long the renewer waits for a timer, because timers stop
	// while the machine sleeps.
	checkEvery = time.Minute
	// The backoff after a failed renewal.
	minRenewPause = time.Second
	maxRenewPause = time.Minute
	// askTimeout bounds one attempt to renew. After that, a manager whose
	// certificate has expired signs its own.
	askTimeout = 10 * time.Second
)

// RenewerConfig configures a Renewer.
type RenewerConfig struct {
	Dir         string // directory of the key material
	Credentials *Credentials
	Key         *seal.Key // seals a manager's key on disk; nil on a worker

	// Renew requests a certificate from the managers with the current certificate,
	// Prove with a proof of the key if that has expired. Both return roots and
	// certificate.
	Renew, Prove func(ctx context.Context, request []byte) (Bundle, error)
	// Own returns the cluster's state on a manager, which can sign its own
	// certificate if no other manager answers; nil on a worker.
	Own func() (*api.Cluster, error)

	Log *zap.Logger
}

// Renewer keeps this node's certificate valid, and its trusted roots as the
// managers want them. Open connections stay open: they were verified when they were
// made.
type Renewer struct {
	cfg   RenewerConfig
	creds *Credentials
	log   *zap.Logger

	changed notify.Chan
	news    notify.Chan
	mu      sync.Mutex
	wanted  Desired
}

// NewRenewer returns a Renewer; Run starts it.
func NewRenewer(cfg RenewerConfig) *Renewer {
	return &Renewer{cfg: cfg, creds: cfg.Credentials, log: cfg.Log.Named("certificate"), changed: notify.NewChan(), news: notify.NewChan()}
}

// Changed returns a channel that receives after the key material was replaced.
func (k *Renewer) Changed() <-chan struct{} { return k.changed }

// Set stores the key material that the managers want.
func (k *Renewer) Set(t *api.Trust) {
	if t == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.wanted = Desired{Roots: t.Roots, Issuer: t.Issuer, Validity: t.Validity}
	k.news.Notify()
}

// Run renews certificate and roots when due, until ctx ends.
func (k *Renewer) Run(ctx context.Context) error {
	pause := minRenewPause
	for {
		wait, err := k.step(ctx)
		if err != nil && ctx.Err() == nil {
			expiry := k.creds.Expiry()
			k.log.Warn("cannot renew this node's certificate; retrying", zap.Error(err), zap.Time("expires", expiry), zap.Duration("pause", pause))
			wait, pause = pause, min(2*pause, maxRenewPause)
		} else {
			pause = minRenewPause
		}
		again := time.NewTimer(wait)
		select {
		case <-ctx.Done():
			again.Stop()
			return ctx.Err()
		case <-k.news:
		case <-again.C:
		}
		again.Stop()
	}
}

// step does what is due and returns when to check again.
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
			// The current certificate is not signed by the new roots. A new
			// certificate comes with its matching roots.
			k.log.Warn("cannot use the cluster's new root certificates with the current node certificate", zap.Error(err))
			a.Renew = true
		} else {
			k.log.Info("trusted root certificates changed", zap.Int("roots", len(k.creds.Roots())))
		}
	}
	if a.Renew {
		if err := k.replace(ctx); err != nil {
			return 0, err
		}
		a = k.creds.Next(wanted, now)
	}
	return max(min(a.At.Sub(now), checkEvery), minRenewPause), nil
}

// replace gets a new certificate from the managers, or signs it if this is a
// manager, its certificate has expired, and no other manager answers.
func (k *Renewer) replace(ctx context.Context) error {
	request, key, err := NewRequest()
	if err != nil {
		return err
	}
	expired := k.creds.Expired(time.Now())
	b, err := k.ask(ctx, request, expired)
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
	chain, err := ParseCertificates(b.CertPEM)
	if err != nil {
		return fmt.Errorf("read the renewed certificate: %w", err)
	}
	id, err := CertificateIdentity(chain[0])
	if err != nil {
		return err
	}
	if have := k.creds.Identity().Role; id.Role != have {
		// The state with the new role leads to a role change, and that to a new
		// certificate.
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("this node is a %s, and is to become a %s first", have, id.Role))
	}
	b.KeyPEM = secret.NewBytes(key)
	if err := k.use(b); err != nil {
		return err
	}
	k.log.Info("certificate renewed", zap.Time("expires", k.creds.Expiry()))
	return nil
}

// ask tries both ways if needed, because this node's clock and the managers' may
// disagree on whether the certificate has expired.
func (k *Renewer) ask(ctx context.Context, request []byte, expired bool) (Bundle, error) {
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

// signOwn is the last resort of a manager whose certificate has expired, when those
// of all others may have too, after months in which no manager ran. Like every
// manager it has the root's key, and signs for itself with the same key and role.
// The other managers still check whether the cluster knows this node.
func (k *Renewer) signOwn(cl *api.Cluster) error {
	held := []api.RootCA{cl.RootCA}
	if r := cl.RootCA.Rotation; r != nil {
		held = append(held, api.RootCA{Cert: r.Cert, Key: r.Key})
	}
	for _, h := range held {
		root, err := ParseRoot(h.Cert, h.Key.Reveal())
		if err != nil {
			return fmt.Errorf("read the cluster's root: %w", err)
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
		k.log.Warn("certificate had expired and no manager could renew it; signed by this manager itself", zap.Time("expires", k.creds.Expiry()))
		return nil
	}
	return errdefs.ErrFailedPrecondition.WithMessage("this manager's certificate has expired, and it does not hold the key of a root that it trusts: move the data directory away and join again")
}

// use saves new key material and switches to it.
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

// SignOwnIfExpired lets a manager with an expired certificate sign for itself at
// start, with the state on its own disk: the managers can agree on nothing before
// they can connect to each other. If the disk has no state yet, the others may
// still know this node.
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
