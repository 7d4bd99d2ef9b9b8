package floating

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/mdlayher/netlink"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	debounce   = 100 * time.Millisecond // delay that batches netlink events, because a host may start many containers at once
	watchAgain = time.Second            // delay before subscribing to netlink events again after an error
)

// watch notifies changed whenever the host's interfaces or IP addresses change, until ctx is canceled.
func watch(ctx context.Context, changed notify.Chan, log *zap.Logger) {
	// The socket is read without pauses. Otherwise its events would queue up, and each would cause a notification.
	events := notify.NewChan()
	var forwarder sync.WaitGroup
	defer forwarder.Wait()
	forwarder.Go(func() { forwardBatched(ctx, events, changed) })
	said := ""
	for ctx.Err() == nil {
		if err := watchOnce(ctx, events); ctx.Err() == nil && err.Error() != said {
			said = err.Error()
			log.Warn("cannot watch this host's IP addresses for changes; falling back to polling", zap.Error(err))
		}
		notify.Sleep(ctx, watchAgain)
	}
}

// forwardBatched forwards the first event at once, and all events of the following debounce time as one.
func forwardBatched(ctx context.Context, events, changed notify.Chan) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-events:
			changed.Notify()
			notify.Sleep(ctx, debounce)
		}
	}
}

func watchOnce(ctx context.Context, changed notify.Chan) error {
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, nil)
	if err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	defer conn.Close()
	if err := errors.Join(conn.JoinGroup(unix.RTNLGRP_LINK), conn.JoinGroup(unix.RTNLGRP_IPV4_IFADDR), conn.JoinGroup(unix.RTNLGRP_IPV6_IFADDR)); err != nil {
		return fmt.Errorf("subscribe to IP address changes: %w", err)
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	for {
		if _, err := conn.Receive(); err != nil && !errors.Is(err, unix.ENOBUFS) {
			return err
		}
		changed.Notify()
	}
}
