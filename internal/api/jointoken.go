package api

import (
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// FeatureJoinTokens is reported by daemons that know Cluster.ExtraTokens. A manager without it would lose them.
const FeatureJoinTokens Feature = "join-tokens"

// JoinToken is a join token beside the two that every cluster has.
type JoinToken struct {
	ID   string
	Role swarm.NodeRole
	// Hash is the SHA-256 of the secret, which is stored nowhere. Clients do not get it.
	Hash []byte `json:",omitempty"`
	// Labels are given to the nodes that join with it.
	Labels    map[string]string `json:",omitempty"`
	CreatedAt time.Time
	Expires   time.Time `json:",omitzero"` // zero if it does not
}

// Expired reports whether no node can join with it any more.
func (t JoinToken) Expired(now time.Time) bool { return !t.Expires.IsZero() && !now.Before(t.Expires) }

// JoinTokenRequest asks for a JoinToken.
type JoinTokenRequest struct {
	Role   swarm.NodeRole
	TTL    time.Duration     `json:",omitempty"` // 0 if it does not expire
	Labels map[string]string `json:",omitempty"`
}

// JoinTokenSecret is the answer to a JoinTokenRequest. Nobody can read Token again.
type JoinTokenSecret struct {
	ID      string
	Token   string
	Expires time.Time `json:",omitzero"`
}
