package session

import (
	"bytes"
	"context"
	"time"

	"shoal/internal/notify"
)

// claimEvery is how often the leader looks whether its claim has changed, as it does with its
// certificate: a session may last for months.
const claimEvery = 10 * time.Second

// watchClaim sends nodes the leader's new claims until ctx ends.
func (s *Server) watchClaim(ctx context.Context) error {
	_, last := s.cfg.Claim()
	for range notify.Every(ctx, claimEvery) {
		last = s.renewClaim(last)
	}
	return ctx.Err()
}

// renewClaim sends all nodes the leader's claim if it differs from the last one, and returns it.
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
