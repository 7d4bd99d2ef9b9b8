package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/internal/nodenet"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// join adds this machine to an existing cluster.
func (l *nodeLoop) join(ctx context.Context, req swarm.JoinRequest) error {
	if r, _ := l.Current(); r != nil {
		return errAlreadyIn
	}
	token, err := ca.ParseToken(req.JoinToken)
	if err != nil {
		return err
	}
	if len(req.RemoteAddrs) == 0 {
		return invalid("at least one RemoteAddr is required to join")
	}
	for i, a := range req.RemoteAddrs {
		req.RemoteAddrs[i] = withPort(a)
	}
	desc, err := l.engine.Describe(ctx)
	if err != nil {
		return err
	}
	system, err := systemAddresses(l.machine.Network)
	if err != nil {
		return err
	}
	id, err := joinAddresses(l.machine.Network, req, system)
	if err != nil {
		return err
	}
	if err := portFree(l.machine.Network, id.ListenAddr); err != nil {
		return err // Fail here, before the managers register a node that cannot listen on its port.
	}
	csr, key, err := ca.NewRequest()
	if err != nil {
		return err
	}
	second, err := id.SecondOn(l.machine.Network)
	if err != nil {
		return err
	}
	a := clusterapi.JoinRequest{
		Token: secret.New(req.JoinToken), Request: csr, Addr: id.AdvertiseAddr, DataPath: id.DataPathAddr, Second: second,
		ListensOnOne: hostOf(id.ListenAddr) != "", LacksDataPath: interfaceWithAddr(id.DataPathAddr, system) == "",
		Availability: req.Availability, Description: desc, Features: api.Features(),
	}
	adm, by, err := sendJoinRequest(ctx, l.machine.Network, req.RemoteAddrs, token, a)
	var network *joinedNetwork
	if err == nil && adm.Underlay != nil {
		id, adm, network, err = l.joinUnderlay(ctx, req, token, a, adm.Underlay.Underlay, by)
	}
	if err != nil {
		return err
	}
	id.NodeID, id.ClusterID, id.DataPathPort, id.Managers = adm.NodeID, adm.ClusterID, adm.DataPathPort, adm.Managers
	id.Joining = adm.Role == swarm.NodeRoleManager
	bundle := ca.Bundle{CAPEM: adm.Roots, CertPEM: adm.Cert, KeyPEM: secret.NewBytes(key)}
	r, err := l.create(id, bundle, adm.Lock, cluster.Join, network)
	if err != nil {
		return errors.Join(err, l.stopAndClean())
	}
	if err := r.Parts().Record.Change(func(*Identity) {}); err != nil {
		return errors.Join(err, l.stopAndClean())
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	err = r.await(ctx, "get a response from the managers", closed(r.Parts().Heard))
	select {
	case <-r.done: // The node has stopped, so the join will not continue in the background.
		return errors.Join(r.err, l.stopAndClean())
	default:
	}
	if err != nil {
		return errdefs.ErrUnavailable.WithMessage(
			`Timeout was reached before node joined. The attempt to join the swarm will continue in the background. Use the "docker info" command to see the current swarm status of your node.`,
		)
	}
	return nil
}

// withPort adds the default port to a manager's address if the address has no port.
func withPort(addr string) string {
	if _, _, err := net.SplitHostPort(addr); err == nil {
		return addr
	}
	_, port, _ := net.SplitHostPort(cluster.DefaultListenAddr)
	return net.JoinHostPort(strings.Trim(addr, "[]"), port)
}

// joinAddresses determines this node's own addresses. If the user gave no advertise address, it uses the
// source address of the route to the manager, because the manager can reach that address.
func joinAddresses(network hostnet.Network, req swarm.JoinRequest, system []local) (Identity, error) {
	if req.AdvertiseAddr == "" {
		// Dialing UDP only selects a route. No packet is sent.
		conn, err := hostnet.OrWith(network, cluster.StableSource).Dial(context.Background(), "udp", req.RemoteAddrs[0])
		if err != nil {
			return Identity{}, invalid("remote address %q: %s", req.RemoteAddrs[0], whyNoRoute(err, system))
		}
		req.AdvertiseAddr = conn.LocalAddr().(*net.UDPAddr).IP.String()
		if err := conn.Close(); err != nil {
			return Identity{}, err
		}
	}
	return addresses(req.ListenAddr, req.AdvertiseAddr, req.DataPathAddr, system)
}

// whyNoRoute explains why this machine cannot send to a manager's address.
func whyNoRoute(err error, system []local) string {
	op, ok := errors.AsType[*net.OpError](err)
	if !ok {
		return err.Error()
	}
	to, ok := op.Addr.(*net.UDPAddr)
	if !ok {
		return err.Error()
	}
	is4 := to.IP.To4() != nil
	switch {
	case slices.ContainsFunc(system, func(l local) bool { return l.addr.Is4() == is4 }):
		return fmt.Sprintf("this machine cannot reach %s: %v", to.IP, op.Err)
	case is4:
		return fmt.Sprintf(
			`this machine has no IPv4 address: specify an IPv6 address of the manager ("shoal swarm join-token worker" on the manager shows one), as in "[2001:db8::11]:%d"`,
			to.Port,
		)
	}
	return "this machine has no IPv6 address: specify an IPv4 address of the manager, or enable IPv6 on this machine"
}

// TokenRole asks the manager at an address which role a join token is for.
func (m Machine) TokenRole(ctx context.Context, addr, text string) (role swarm.NodeRole, err error) {
	token, err := ca.ParseToken(text)
	if err != nil {
		return "", err
	}
	by := joinRoute{dialer: cluster.Dialer{Network: m.Network}}
	return TokenCall.Ask(ctx, by.findWith(token, []string{withPort(addr)}), text)
}

// sendJoinRequest sends the join request to the managers.
func sendJoinRequest(
	ctx context.Context,
	network hostnet.Network,
	remotes []string,
	token ca.Token,
	a clusterapi.JoinRequest,
) (*clusterapi.NodeCredentials, joinRoute, error) {
	by := joinRoute{dialer: cluster.Dialer{Network: network}}
	adm, err := JoinCall.Ask(ctx, by.findWith(token, remotes), a)
	return &adm, by, joinError(err)
}

// joinError converts the error of a failed join request into an error for the user.
func joinError(err error) error {
	if err == nil || errdefs.IsPermissionDenied(err) || errdefs.IsInvalidArgument(err) || errdefs.IsUnauthorized(err) {
		return err
	}
	if answer, ok := errors.AsType[*rpc.AnswerError](err); ok && errdefs.IsFailedPrecondition(answer) {
		return errdefs.ErrFailedPrecondition.WithMessage(answer.Text) // The leader's message already gives the reason and what to do.
	}
	return fmt.Errorf("no manager accepted this node's join request: %w: %w", err, errdefs.ErrUnavailable)
}

// joinedNetwork holds a new node's key and initial configuration for the cluster's WireGuard network.
type joinedNetwork struct {
	key wgtypes.Key
	nodenet.Saved
}

// joinUnderlay repeats a join request with WireGuard settings, after the leader has responded that the
// cluster uses a WireGuard network.
func (l *nodeLoop) joinUnderlay(
	ctx context.Context,
	req swarm.JoinRequest,
	token ca.Token,
	a clusterapi.JoinRequest,
	u api.Underlay,
	by joinRoute,
) (Identity, *clusterapi.NodeCredentials, *joinedNetwork, error) {
	id, err := l.prepareUnderlay(ctx, u, req.ListenAddr, req.AdvertiseAddr, req.DataPathAddr)
	if err != nil {
		return id, nil, nil, err
	}
	key, err := wgtypes.GeneratePrivateKey()
	if err != nil {
		return id, nil, nil, err
	}
	a.Underlay = &clusterapi.UnderlayJoin{Port: id.Port(), Through: by.via.NodeID}
	a.Underlay.Key = key.PublicKey().String()
	if a.Underlay.Endpoints, err = id.Endpoints(); err != nil {
		return id, nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	adm, err := JoinCall.Ask(ctx, by.with(token), a)
	if err != nil {
		return id, nil, nil, joinError(err)
	}
	if adm.Underlay == nil || !u.Pool.Contains(adm.Underlay.Addr) {
		return id, nil, nil, fmt.Errorf("the leader did not assign this node an IP address in %s", u.Pool)
	}
	id = id.inside(adm.Underlay.Addr)
	id.Underlay.Names = req.RemoteAddrs
	view := id.Joined()
	view.Peers, view.Partial = adm.Underlay.Peers, true
	return id, &adm, &joinedNetwork{key, nodenet.Saved{View: view, Contacts: []nodenet.Contact{{Name: by.addr, Via: by.via}}}}, nil
}
