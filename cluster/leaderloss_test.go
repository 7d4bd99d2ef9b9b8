package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestLeaderIsLost(t *testing.T) {
	const timeout, ms = 300 * time.Millisecond, time.Millisecond
	for what, c := range map[string]struct {
		signs leaderObservations
		lost  bool
	}{
		"killed":                           {leaderObservations{refused: true, silent: 20 * ms}, true},
		"still has a stream":               {leaderObservations{refused: true, silent: 20 * ms, streams: 1}, false},
		"lost a connection":                {leaderObservations{silent: 20 * ms}, false},
		"paused":                           {leaderObservations{silent: 590 * ms, streams: 2}, false},
		"host lost":                        {leaderObservations{silent: 300 * ms, streams: 2, unanswered: 150 * ms}, true},
		"host lost, but the lease goes on": {leaderObservations{silent: 290 * ms, streams: 2, unanswered: 290 * ms}, false},
		"sends nothing, but its host answered just now":   {leaderObservations{silent: 590 * ms, unanswered: 25 * ms}, false},
		"on another continent":                            {leaderObservations{silent: 400 * ms, streams: 2, unanswered: 300 * ms, roundTrip: 150 * ms}, false},
		"on another continent, and its host is lost":      {leaderObservations{silent: 600 * ms, streams: 2, unanswered: 450 * ms, roundTrip: 150 * ms}, true},
		"refuses connections, but sends over another one": {leaderObservations{refused: true, silent: 300 * ms, streams: 1, unanswered: 200 * ms}, false},
	} {
		if why := c.signs.lost(timeout); (why != "") != c.lost {
			t.Errorf("%s: lost because %q", what, why)
		}
	}
}

func TestPlanVote(t *testing.T) {
	server := func(id raft.ServerID) raft.Server { return raft.Server{ID: id} }
	five := []raft.Server{server("a"), server("b"), {ID: "n", Suffrage: raft.Nonvoter}, server("c"), server("d"), server("e")}
	for _, c := range []struct {
		servers    []raft.Server
		self, lost raft.ServerID
		want       string
	}{
		{five, "a", "c", "turn 0, needs 2 of 3"},
		{five, "b", "c", "turn 1, needs 2 of 3"},
		{five, "d", "c", "turn 2, needs 2 of 3"},
		{five, "e", "a", "turn 3, needs 2 of 3"},
		{five[:2], "a", "b", "turn 0, needs 1 of 0"},
		{five, "n", "a", "cannot be elected"},
		{five, "gone", "a", "cannot be elected"},
	} {
		got := "cannot be elected"
		if p, ok := planVote(c.servers, c.self, c.lost); ok {
			got = fmt.Sprintf("turn %d, needs %d of %d", p.turn, p.needed, len(p.voters))
		}
		if got != c.want {
			t.Errorf("%s after %s: %s, want %s", c.self, c.lost, got, c.want)
		}
	}
}

func TestVotersTakeTurns(t *testing.T) {
	const timeout = 300 * time.Millisecond
	lost := time.Now()
	for _, c := range []struct {
		what  string
		turn  int
		other candidate
		after time.Duration
	}{
		{"first", 0, candidate{}, 0},
		{"third", 2, candidate{}, 2 * turnTime},
		{"another is being elected", 0, candidate{asked: lost.Add(time.Second)}, time.Second + timeout/2},
		{"another cannot be elected", 2, candidate{asked: lost.Add(time.Second), behind: true}, 0},
	} {
		if after := (votePlan{turn: c.turn}).starts(lost, c.other, timeout).Sub(lost); after != c.after {
			t.Errorf("%s: starts after %s, want %s", c.what, after, c.after)
		}
	}
}
