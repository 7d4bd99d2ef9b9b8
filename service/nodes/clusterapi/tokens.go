package clusterapi

import (
	"cmp"
	"context"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

const (
	minTokenValidity = time.Minute
	maxTokenValidity = 10 * 365 * 24 * time.Hour
	// maxOverlap is the longest time for which a token's old secret can remain valid after the token is rotated.
	maxOverlap = 30 * 24 * time.Hour
)

// CreateToken creates an API token and returns its secret.
func CreateToken(ctx context.Context, c *control.Control, req api.TokenRequest) (api.TokenSecret, error) {
	t, err := newToken(c, req)
	if err != nil {
		return api.TokenSecret{}, err
	}
	root, err := rootDER(c)
	if err != nil {
		return api.TokenSecret{}, err
	}
	secret := access.NewSecret(root, t.ID)
	t.Hash = secret.Hash()
	return api.TokenSecret{Secret: secret.String(), Expires: t.Expires}, putToken(ctx, c, t)
}

// newToken validates a request and returns the token that it describes. The token has no secret yet.
func newToken(c *control.Control, req api.TokenRequest) (*api.Token, error) {
	if req.Name == "" || len(req.Name) > control.MaxFileName || !control.FileName.MatchString(req.Name) {
		return nil, control.Invalid("invalid token name %q: must be 1 to %d characters of [a-zA-Z0-9-_.], and begin and end with "+
			"a letter or digit", req.Name, control.MaxFileName)
	}
	if req.Expiry != 0 && (req.Expiry < minTokenValidity || req.Expiry > maxTokenValidity) {
		return nil, control.Invalid("invalid ttl %s for token %s: must be between 1m and %dd", req.Expiry, req.Name, maxTokenValidity/(24*time.Hour))
	}
	t := &api.Token{Meta: api.Meta{ID: api.NewID()}, Name: req.Name, Role: req.Role, Stacks: req.Stacks, Allow: req.Allow}
	if req.Expiry != 0 {
		t.Expires = c.Now().Add(req.Expiry).UTC().Truncate(time.Second)
	}
	if err := checkRights(c, t); err != nil {
		return nil, err
	}
	return t, nil
}

// checkRights validates the role, the stacks and the allowed privileges of a token.
func checkRights(c *control.Control, t *api.Token) error {
	v := c.View()
	if t.Role == "" || control.FindRole(v, t.Role) == nil {
		return control.Invalid(
			"unknown role %q for %s: the existing roles are %s; create a role with \"shoal role set\"",
			t.Role,
			t.Name,
			strings.Join(control.RoleNames(v), ", "),
		)
	}
	if err := control.CheckRoleIsKnown(v, t.Role); err != nil {
		return err
	}
	if err := access.CheckStacks(t.Stacks); err != nil {
		return control.Invalid("token %s: %v", t.Name, err)
	}
	if err := access.CheckAllow(t.Allow); err != nil {
		return control.Invalid("token %s: %v", t.Name, err)
	}
	return nil
}

func putToken(ctx context.Context, c *control.Control, t *api.Token) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		if _, taken := tx.Tokens.One(store.ByName, t.Name); taken {
			return errdefs.ErrAlreadyExists.WithMessage(
				fmt.Sprintf("token %s already exists: choose another name, or replace its secret with \"shoal token rotate %[1]s\"", t.Name),
			)
		}
		// Remove the records of expired client certificates. No other code removes them, and clients request
		// new certificates frequently.
		for o := range tx.Tokens.All() {
			if o.Certificate && !o.Expires.IsZero() && o.Expires.Before(c.Now()) {
				if err := tx.Delete(api.KindToken, o.ID); err != nil {
					return err
				}
			}
		}
		return tx.Put(t)
	})
}

// rootDER returns the root CA certificate, in DER encoding, that clients use to verify the cluster's identity.
func rootDER(c *control.Control) ([]byte, error) {
	cl := c.View().Cluster()
	if cl == nil {
		return nil, control.ErrNoCluster
	}
	block, _ := pem.Decode(cl.Trust().Issuer)
	if block == nil {
		return nil, control.ErrNoCluster
	}
	return block.Bytes, nil
}

// Tokens returns all tokens and client certificates, sorted by name and without their secrets.
func Tokens(c *control.Control) []api.TokenSummary {
	out := []api.TokenSummary{}
	for t := range c.View().Tokens.All() {
		out = append(out, api.TokenSummary{
			ID: t.ID, Name: t.Name, Certificate: t.Certificate, Role: t.Role, Stacks: t.Stacks, Allow: t.Allow, CreatedAt: t.CreatedAt, Expires: t.Expires,
		})
	}
	slices.SortFunc(out, func(a, b api.TokenSummary) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

func findToken(v *store.View, ref string) (*api.Token, error) {
	return control.Find(&v.Tokens, api.KindToken, ref, v.Tokens.By(store.ByName, ref))
}

// RemoveToken revokes an API token or a client certificate.
func RemoveToken(ctx context.Context, c *control.Control, ref string) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		t, err := findToken(&tx.View, ref)
		if err != nil {
			return err
		}
		return tx.Delete(api.KindToken, t.ID)
	})
}

// UpdateToken changes which privileges a token or client certificate may grant to the services that it
// deploys. The token's secret does not change.
func UpdateToken(ctx context.Context, c *control.Control, ref string, change api.TokenChange) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		old, err := findToken(&tx.View, ref)
		if err != nil {
			return err
		}
		t := api.Clone(old)
		t.Allow = slices.Clone(old.Allow)
		for _, a := range change.RemoveAllow {
			if !slices.Contains(t.Allow, a) {
				return control.Invalid(
					"cannot remove the allowed privilege %q: token %s does not have it; its allowed privileges are %q",
					a,
					t.Name,
					strings.Join(t.Allow, ", "),
				)
			}
			t.Allow = slices.DeleteFunc(t.Allow, func(have string) bool { return have == a })
		}
		for _, a := range change.AddAllow {
			if !slices.Contains(t.Allow, a) {
				t.Allow = append(t.Allow, a)
			}
		}
		if err := checkRights(c, t); err != nil {
			return err
		}
		return tx.Put(t)
	})
}

// RotateToken replaces a token's secret and resets its expiry to the full time to live. The old secret
// remains valid for the duration given by overlap.
func RotateToken(ctx context.Context, c *control.Control, ref string, overlap time.Duration) (api.TokenSecret, error) {
	if overlap < 0 || overlap > maxOverlap {
		return api.TokenSecret{}, control.Invalid("invalid keep-old duration %s: must be between 0 and %s", overlap, maxOverlap)
	}
	root, err := rootDER(c)
	if err != nil {
		return api.TokenSecret{}, err
	}
	var out api.TokenSecret
	err = c.Update(ctx, func(tx *store.Tx) error {
		old, err := findToken(&tx.View, ref)
		if err != nil {
			return err
		}
		if old.Certificate {
			return control.Invalid("%s is a client certificate and cannot be rotated: "+
				"create a new certificate with \"shoal client-cert\", and remove the old one with \"shoal token rm %[1]s\"", old.Name)
		}
		now, t := c.Now().UTC(), api.Clone(old)
		secret := access.NewSecret(root, t.ID)
		t.Hash, t.OldHash, t.OldUntil = secret.Hash(), nil, time.Time{}
		if overlap > 0 {
			t.OldHash, t.OldUntil = old.Hash, now.Add(overlap)
		}
		if !old.Expires.IsZero() {
			since := old.CreatedAt
			if !old.RotatedAt.IsZero() {
				since = old.RotatedAt
			}
			t.Expires = now.Add(old.Expires.Sub(since)).Truncate(time.Second)
		}
		t.RotatedAt = now
		out = api.TokenSecret{Secret: secret.String(), Expires: t.Expires}
		return tx.Put(t)
	})
	return out, err
}
