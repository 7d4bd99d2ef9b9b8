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

	"shoal/cluster/ca"
	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/control"
)

// Additional join tokens are part of the cluster object, which is written as a whole: so their number and size
// are limited.
const (
	maxJoinTokens      = 100
	maxJoinTokenLabels = 1024 // bytes
	joinTokenIDLength  = 12
	// keepExpired is how long an expired token is kept at least, if there is room, to tell its users what is wrong.
	keepExpired = 7 * 24 * time.Hour
)

// CreateJoinToken makes an additional join token.
func CreateJoinToken(ctx context.Context, c *control.Control, req api.JoinTokenRequest) (api.JoinTokenSecret, error) {
	if err := validateJoinToken(req); err != nil {
		return api.JoinTokenSecret{}, err
	}
	if len(req.Labels) > 0 { // they decide which tasks, and so which secrets, a node gets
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
		if n := control.ManagerWithout(&tx.View, api.FeatureJoinTokens); n != nil {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"manager %s runs an older version of shoal, which would lose the token if it led: upgrade it first", control.NodeName(&tx.View, n.ID)))
		}
		if cl.RootCA.Rotation != nil {
			return errdefs.ErrFailedPrecondition.WithMessage(`the root certificate is being rotated, which ends all join tokens: try again when "shoal swarm ca --rotate" is done`)
		}
		kept := withRoom(cl.ExtraTokens, now)
		if len(kept) >= maxJoinTokens {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				`the swarm has %d additional join tokens, and cannot have more: one serves any number of nodes; see "shoal swarm join-token %s --list", and --revoke`, len(kept), req.Role))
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
		return control.Invalid("the labels of the join token have %d bytes, and may have %d", size, maxJoinTokenLabels)
	case removes && req.Role == swarm.NodeRoleManager:
		return control.Invalid("remove-after is for workers: a manager is never removed automatically")
	case req.Labels[api.MeteredLabel] == "true" && req.Role == swarm.NodeRoleManager:
		return meteredManager("a join token for managers")
	}
	if err := api.UnknownNodeSetting(req.Labels); err != nil {
		return control.Invalid("%v", err)
	}
	return checkNodeLabels(req.Labels, nil)
}

func checkNodeLabels(labels, old map[string]string) error {
	if err := api.CheckNodeSettings(labels, old); err != nil {
		return control.Invalid("%v", err)
	}
	return nil
}

// withRoom returns a copy without the tokens that expired long ago, and without one more expired token if another
// would not fit otherwise.
func withRoom(tokens []api.JoinToken, now time.Time) []api.JoinToken {
	tokens = slices.DeleteFunc(slices.Clone(tokens), func(t api.JoinToken) bool { return t.Expired(now.Add(-keepExpired)) })
	if i := slices.IndexFunc(tokens, func(t api.JoinToken) bool { return t.Expired(now) }); i >= 0 && len(tokens) >= maxJoinTokens {
		return slices.Delete(tokens, i, i+1)
	}
	return tokens
}

// withoutRole returns a copy without the tokens of a role.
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

// RevokeJoinToken removes an additional join token. The nodes that joined with it stay.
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

// termsOf returns the role that a token is for, and the labels of the nodes that join with it.
func termsOf(t ca.Token, cl *api.Cluster, now time.Time) (swarm.NodeRole, map[string]string, error) {
	labels, hash := map[string]string{}, hashOf(t.Secret)
	for _, extra := range cl.ExtraTokens {
		if subtle.ConstantTimeCompare(extra.Hash, hash) != 1 {
			continue
		}
		if extra.Expired(now) {
			return "", nil, errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
				`a valid join token is necessary to join this cluster: this one expired at %s: make another with "shoal swarm join-token %s --ttl DURATION" on a manager`,
				extra.Expires.Format(time.RFC3339), extra.Role))
		}
		maps.Copy(labels, extra.Labels)
		return extra.Role, labels, nil
	}
	role, err := roleOf(t, cl)
	return role, labels, err
}
