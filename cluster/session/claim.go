package session

import (
	"bytes"
	"context"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/poll"
)

// claimEvery is how often the leader checks whether its leadership claim has changed. The claim changes
// together with the leader's certificate, and a session may last for months.
const claimEvery = 10 * time.Second

// watchClaim sends the leader's leadership claim to all nodes whenever the claim changes, until ctx is canceled.
func (s *Server) watchClaim(ctx context.Context) error {
	_, last := s.cfg.Claim()
	for range poll.Every(ctx, claimEvery) {
		last = s.renewClaim(last)
	}
	return ctx.Err()
}

// renewClaim sends the leader's proof that it is the leader (its claim) to all nodes if the proof differs
// from the previously sent proof in last. It returns the proof that was sent most recently.
func (s *Server) renewClaim(last []byte) []byte {
	_, now := s.cfg.Claim()
	if len(now) == 0 || bytes.Equal(now, last) {
		return last
	}
	m := message{encoded: [][]byte{encode(leaderFrame{Claim: now})}}
	for _, c := range s.all() {
		c.delivery.send(m)
	}
	return now
}
