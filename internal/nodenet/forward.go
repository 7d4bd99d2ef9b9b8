package nodenet

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/ca"
)

// These constants limit a stream that is forwarded to a manager. The node's port also counts the stream
// toward its limit on unauthenticated connections.
const (
	// forwardTime is the maximum lifetime of a forwarded stream. reachTime is how long the client and the
	// manager may take to set up the stream.
	forwardTime, reachTime = time.Minute, 5 * time.Second
	// forwardBytes is the maximum number of bytes that are forwarded in each direction. It allows for a few
	// requests or responses of the maximum size.
	forwardBytes = 1 << 20
)

// forward serves cluster.ProtocolForward. The client needs no certificate, so it is only forwarded to a
// manager's port, where it is treated like any other unauthenticated connection.
func (o *Outside) forward(ctx context.Context, client *tls.Conn) {
	_ = client.SetDeadline(time.Now().Add(reachTime))
	managerID, err := cluster.ReadLine(client)
	if err != nil {
		return
	}
	end := time.Now().Add(forwardTime)
	_ = client.SetDeadline(end)
	manager, err := o.reach(ctx, managerID)
	if err != nil {
		_ = cluster.WriteLine(client, err.Error())
		return
	}
	defer manager.Close()
	_ = manager.SetDeadline(end)
	if cluster.WriteLine(client, "") != nil {
		return
	}
	var back sync.WaitGroup
	back.Go(func() {
		_, _ = io.CopyN(client, manager, forwardBytes)
		_ = client.NetConn().Close()
	})
	_, _ = io.CopyN(manager, client, forwardBytes)
	_ = manager.Close()
	back.Wait()
}

// reach connects to the port of the given manager, or of any manager if managerID is "". Its error messages
// are sent to unauthenticated clients.
func (o *Outside) reach(ctx context.Context, managerID string) (net.Conn, error) {
	var addrs []string
	if o.Credentials.Identity().Role == ca.RoleManager && (managerID == "" || managerID == o.cfg.NodeID) {
		addrs = []string{o.Port.Addr().String()}
	} else {
		for _, p := range o.View().Peers {
			if p.Manager && (managerID == "" || managerID == p.NodeID) {
				addrs = append(addrs, p.Inside().String())
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, reachTime)
	defer cancel()
	conn, err := firstConn(ctx, addrs, func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	})
	switch {
	case err == nil:
		return conn, nil
	case managerID == "":
		return nil, fmt.Errorf("node %s cannot reach any manager", o.cfg.NodeID)
	}
	return nil, fmt.Errorf("node %s cannot reach manager %.64q", o.cfg.NodeID, managerID)
}
