package nodenet

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"shoal/cluster"
	"shoal/cluster/ca"
)

// Limits of a forwarded stream. The port also counts it as a connection without a certificate.
const (
	// forwardTime is its lifetime, and reachTime how long its client and the manager may take to begin.
	forwardTime, reachTime = time.Minute, 5 * time.Second
	// forwardBytes is what may pass each way: a few requests or answers of the largest size.
	forwardBytes = 1 << 20
)

// forward serves cluster.ProtocolForward. The client needs no certificate, and so reaches nothing but the
// port of a manager, which treats it as any stranger.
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

// reach connects to a manager's port; to any if managerID is "". Its errors are for strangers.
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
		return nil, fmt.Errorf("node %s reaches no manager", o.cfg.NodeID)
	}
	return nil, fmt.Errorf("node %s does not reach manager %.64q", o.cfg.NodeID, managerID)
}
