package remote

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/session"
)

// dnsChallengeCall makes a node answer DNS queries for a record while the call is open, so the record ends with the
// leader's session at the latest. The output is a JSON list of the reasons why some sockets could not be opened.
var dnsChallengeCall = session.Output[dns01.Record]{Name: "dns-challenge"}

// dnsChallengeTimeout limits how long one slow node delays a certificate order.
const dnsChallengeTimeout = 10 * time.Second

func (n *Node) serveDNSChallenge(ctx context.Context, r dns01.Record, w io.Writer) error {
	stop, obstacles := n.DNSChallenges.Serve(ctx, r)
	defer stop()
	if err := json.NewEncoder(w).Encode(obstacles); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

// ServeRecord implements dns01.Nodes. All nodes answer, because NAT can hide which of them an NS record leads to.
func (n *Nodes) ServeRecord(ctx context.Context, r dns01.Record) (stop func(), obstacles []string) {
	ctx, stop = context.WithCancel(ctx)
	v, ids := n.Store.View(), n.Sessions.Connected()
	problems := make([]string, len(ids))
	var calls sync.WaitGroup
	for i, id := range ids {
		calls.Go(func() { problems[i] = n.openDNSChallenge(ctx, id, r) })
	}
	calls.Wait()
	for i, id := range ids {
		if node, ok := v.Nodes.Get(id); ok && problems[i] != "" {
			obstacles = append(obstacles, fmt.Sprintf("node %s: %s", node.Description.Hostname, problems[i]))
		}
	}
	for s := range v.Services.All() {
		if slices.ContainsFunc(s.Endpoint.Ports, func(p swarm.PortConfig) bool { return p.PublishedPort == 53 }) {
			obstacles = append(obstacles, "a service publishes port 53, and gets the queries instead: "+s.Spec.Name)
		}
	}
	slices.Sort(obstacles)
	return stop, obstacles
}

// openDNSChallenge starts a call that lasts until ctx is canceled. It returns why the node may not answer, or "".
func (n *Nodes) openDNSChallenge(ctx context.Context, nodeID string, r dns01.Record) (problem string) {
	ctx, cancel := context.WithCancel(ctx)
	defer time.AfterFunc(dnsChallengeTimeout, cancel).Stop()
	output, err := dnsChallengeCall.Call(ctx, n.Sessions, nodeID, r)
	var obstacles []string
	if err == nil {
		context.AfterFunc(ctx, func() { _ = output.Close() })
		err = json.NewDecoder(io.LimitReader(output, 16<<10)).Decode(&obstacles)
	}
	if err == nil {
		return strings.Join(obstacles, ", ")
	}
	return "it does not answer the leader"
}
