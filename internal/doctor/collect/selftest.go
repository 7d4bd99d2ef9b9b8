package collect

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/gossip"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/network/hostfirewall"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// createTime is how long the engine may take to create a container.
const createTime = 4 * time.Second

var proxyPorts = [2]uint16{80, 443}

// proxyAttempts has one result for each of proxyPorts.
type proxyAttempts = [2]api.Attempt

// ConnectBackCall asks a node to connect to the ports of the calling node's reverse proxy.
var ConnectBackCall = rpc.Call[struct{}, proxyAttempts]{
	Path: "/shoal/connect-back", Who: rpc.Nodes, Where: rpc.AnyNode, Unreadable: "unreadable request to connect back",
}

// SelfTest tries to create a container, and to reach this node's routes from outside.
func (n *Node) SelfTest(ctx context.Context) (result api.SelfTest) {
	s := n.State()
	if s == nil || n.TryCreate == nil {
		return result
	}
	var create sync.WaitGroup
	create.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, createTime)
		defer cancel()
		result.CreateContainer = n.TryCreate(ctx, s.ClusterID)
	})
	ports := n.tryProxyPorts(ctx, s)
	create.Wait()
	result.HTTP, result.HTTPS = ports[0], ports[1]
	return result
}

// tryProxyPorts has another node connect to the reverse proxy. It also evaluates the host's firewall rules, because
// there may be no other node, and because rules often admit the cluster's nodes to all ports.
func (n *Node) tryProxyPorts(ctx context.Context, s *api.NodeState) (attempts proxyAttempts) {
	ctx, cancel := context.WithTimeout(ctx, n.limit(peersTime))
	defer cancel()
	// A load balancer that reaches the proxy is usually the only client that the firewall admits.
	if status, err := n.Routes.Status(ctx); err != nil || !status.Started || status.InRotation {
		return attempts
	}
	rules, rulesErr := hostfirewall.Read(ctx, netkit.IPv4)
	fromPeer := n.askToConnectBack(ctx, s)
	for i, port := range proxyPorts {
		if !n.Routes.Holds("tcp", port) {
			continue // Other checks say why the proxy does not listen.
		}
		attempts[i] = fromPeer[i]
		if rulesErr != nil {
			continue
		}
		if byRules := evaluateProxyPort(rules, uplinks(), port); byRules.Problem != "" || attempts[i] == (api.Attempt{}) {
			attempts[i] = byRules
		}
	}
	return attempts
}

// evaluateProxyPort reports a problem if the rules close a port to unknown clients on all interfaces.
func evaluateProxyPort(rules hostfirewall.Rules, links []uplink, number uint16) (attempt api.Attempt) {
	port := servedPort{Port: api.Port{Protocol: "tcp", Published: number}}
	for _, link := range links {
		if !link.ipv4.IsValid() {
			continue
		}
		result := rules.Evaluate(port.delivered(link.name, link.ipv4))
		if !result.Closed() {
			return api.Attempt{Succeeded: result.Open()}
		}
		attempt.Problem = `the host's firewall closes it with "` + result.BlockedBy + `"`
	}
	return attempt
}

// askToConnectBack asks the next live node in the order of IDs, so that all nodes do not ask the same one. The result is
// empty if that node does not answer.
func (n *Node) askToConnectBack(ctx context.Context, s *api.NodeState) (attempts proxyAttempts) {
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(s.Peers)), func(id string) bool { return n.Hosts.Reachability(id) != gossip.Alive })
	if len(ids) == 0 {
		return attempts
	}
	next, _ := slices.BinarySearch(ids, n.NodeID)
	peer := s.Peers[ids[next%len(ids)]]
	conn, err := n.Cluster.Port.Dial(ctx, n.peerAddr(peer), cluster.ProtocolHTTP, ca.Peer{NodeID: peer.NodeID})
	if err != nil {
		return attempts
	}
	defer conn.Close()
	transport := rpc.Over(conn)
	defer transport.CloseIdleConnections()
	attempts, _ = ConnectBackCall.Ask(ctx, rpc.ToHost(transport, n.peerAddr(peer)), struct{}{})
	for i, a := range attempts {
		if a.Problem != "" {
			attempts[i].Problem = fmt.Sprintf("node %s cannot connect to it: %s", peer.Hostname, a.Problem)
		}
	}
	return attempts
}

// connectBack answers ConnectBackCall. It sends no request, because the node would take that for a client.
func (e *Prober) connectBack(r *http.Request, _ struct{}) (attempts proxyAttempts, err error) {
	nodeID, err := rpc.Identify(r)
	if err != nil {
		return attempts, err
	}
	peer, _, err := e.node.peer(nodeID)
	if err != nil {
		return attempts, err
	}
	host, _, err := net.SplitHostPort(e.node.peerAddr(peer))
	if err != nil {
		return attempts, err
	}
	dialer := net.Dialer{Timeout: e.node.limit(dialTime)}
	var dials sync.WaitGroup
	for i, port := range proxyPorts {
		dials.Go(func() {
			conn, err := dialer.DialContext(r.Context(), "tcp", net.JoinHostPort(host, strconv.Itoa(int(port))))
			if err != nil {
				attempts[i].Problem = reason(err)
				return
			}
			attempts[i].Succeeded = true
			_ = conn.Close()
		})
	}
	dials.Wait()
	return attempts, nil
}
