package clusterapi

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// The number and size of additional join tokens are limited, because the tokens are part of the cluster
// object, which is always written as a whole.
const (
	maxJoinTokens      = 100
	maxJoinTokenLabels = 1024 // bytes
	joinTokenIDLength  = 12
	// keepExpired is the minimum time for which an expired join token is kept, if there is room, so that its
	// users can be told that it has expired.
	keepExpired = 7 * 24 * time.Hour
)

// CreateJoinToken creates an additional join token.
func CreateJoinToken(ctx context.Context, c *control.Control, req api.JoinTokenRequest) (api.JoinTokenSecret, error) {
	if err := validateJoinToken(req); err != nil {
		return api.JoinTokenSecret{}, err
	}
	// Setting labels requires permission to update nodes, because node labels determine which tasks, and
	// therefore which secrets, a node receives.
	if len(req.Labels) > 0 {
		if err := c.MayEverywhere(access.Update, access.Nodes); err != nil {
			return api.JoinTokenSecret{}, err
		}
	}
	now, secret := c.Now().UTC(), ca.NewSecret()
	t := api.JoinToken{ID: api.NewID()[:joinTokenIDLength], Role: req.Role, Hash: hashOf(secret), Labels: req.Labels, CreatedAt: now}
	if req.TTL != 0 {
		t.Expires = now.Add(req.TTL).Truncate(time.Second)
	}
	out := api.JoinTokenSecret{ID: t.ID, Expires: t.Expires}
	err := c.Update(ctx, func(tx *store.Tx) error {
		cl := tx.Cluster()
		if cl == nil {
			return control.ErrNoCluster
		}
		if cl.RootCA.Rotation != nil {
			return errdefs.ErrFailedPrecondition.WithMessage(
				`the root certificate is being rotated, which invalidates all join tokens: try again when "shoal swarm ca --rotate" is done`,
			)
		}
		kept := pruneExpiredJoinTokens(cl.ExtraTokens, now)
		if len(kept) >= maxJoinTokens {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				`the swarm already has the maximum of %d additional join tokens, but one token can be used for any number of nodes; list the tokens with "shoal swarm join-token %s --list", and remove unused tokens with --revoke`,
				len(kept),
				req.Role,
			))
		}
		cl = cl.CloneForSystemUpdate()
		cl.ExtraTokens = append(kept, t)
		out.Token = rotated(cl.JoinTokens.Worker, secret)
		return tx.Put(cl)
	})
	return out, err
}

func validateJoinToken(req api.JoinTokenRequest) error {
	size := 0
	for key, value := range req.Labels {
		size += len(key) + len(value)
	}
	_, nameless := req.Labels[""]
	_, removes := req.Labels[api.RemoveAfterLabel]
	switch {
	case !control.OneOf(req.Role, swarm.NodeRoleWorker, swarm.NodeRoleManager):
		return control.Invalid("role %q of the join token: must be worker or manager", req.Role)
	case req.TTL != 0 && (req.TTL < time.Second || req.TTL > maxTokenValidity):
		return control.Invalid("ttl %s of the join token: must be between 1s and %dd", req.TTL, maxTokenValidity/(24*time.Hour))
	case nameless:
		return control.Invalid("a label of the join token has no name")
	case size > maxJoinTokenLabels:
		return control.Invalid("the labels of the join token have %d bytes; the limit is %d", size, maxJoinTokenLabels)
	case removes && req.Role == swarm.NodeRoleManager:
		return control.Invalid("remove-after applies only to workers: a manager is never removed automatically")
	case parse.IsTrue(req.Labels[api.MeteredLabel]) && req.Role == swarm.NodeRoleManager:
		return meteredManager("a join token for managers")
	}
	if err := api.UnknownNodeSetting(req.Labels); err != nil {
		return control.Invalid("%v", err)
	}
	if err := api.CheckNodeSettings(req.Labels); err != nil {
		return control.Invalid("%v", err)
	}
	return nil
}

// pruneExpiredJoinTokens returns a copy of the join tokens without the tokens that expired long ago. If there is still no
// room for a new token, one recently expired token is dropped too.
func pruneExpiredJoinTokens(tokens []api.JoinToken, now time.Time) []api.JoinToken {
	tokens = slices.DeleteFunc(slices.Clone(tokens), func(t api.JoinToken) bool { return t.Expired(now.Add(-keepExpired)) })
	if i := slices.IndexFunc(tokens, func(t api.JoinToken) bool { return t.Expired(now) }); i >= 0 && len(tokens) >= maxJoinTokens {
		return slices.Delete(tokens, i, i+1)
	}
	return tokens
}

// withoutRole returns a copy of the join tokens without the tokens for the given role.
func withoutRole(tokens []api.JoinToken, role swarm.NodeRole) []api.JoinToken {
	return slices.DeleteFunc(slices.Clone(tokens), func(t api.JoinToken) bool { return t.Role == role })
}

// JoinTokens returns the additional join tokens, oldest first.
func JoinTokens(c *control.Control) []api.JoinToken {
	out := []api.JoinToken{}
	if cl := c.View().Cluster(); cl != nil {
		for _, t := range cl.ExtraTokens {
			t.Hash = nil
			out = append(out, t)
		}
	}
	return out
}

// RevokeJoinToken removes an additional join token. Nodes that have already joined with the token stay in the
// cluster.
func RevokeJoinToken(ctx context.Context, c *control.Control, id string) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		cl := tx.Cluster()
		if cl == nil {
			return control.ErrNoCluster
		}
		i := slices.IndexFunc(cl.ExtraTokens, func(t api.JoinToken) bool { return t.ID == id })
		if i < 0 {
			return control.NotFound("join token", id)
		}
		cl = cl.CloneForSystemUpdate()
		cl.ExtraTokens = slices.Delete(slices.Clone(cl.ExtraTokens), i, i+1)
		return tx.Put(cl)
	})
}

func hashOf(secret string) []byte {
	sum := sha256.Sum256([]byte(secret))
	return sum[:]
}

// roleAndLabelsOf returns the role and the labels that a node gets when it joins with the given token.
func roleAndLabelsOf(t ca.Token, cl *api.Cluster, now time.Time) (swarm.NodeRole, map[string]string, error) {
	labels, hash := map[string]string{}, hashOf(t.Secret)
	for _, extra := range cl.ExtraTokens {
		if subtle.ConstantTimeCompare(extra.Hash, hash) != 1 {
			continue
		}
		if extra.Expired(now) {
			return "", nil, errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
				`a valid join token is necessary to join this cluster: this token expired at %s: create a new token with "shoal swarm join-token %s --ttl DURATION" on a manager`,
				extra.Expires.Format(time.RFC3339),
				extra.Role,
			))
		}
		maps.Copy(labels, extra.Labels)
		return extra.Role, labels, nil
	}
	role, err := roleOf(t, cl)
	return role, labels, err
}
