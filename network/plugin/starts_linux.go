package plugin

import (
	"context"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
)

// startsEvery is how often to check for containers that failed to start because they got no IP address.
const startsEvery = 15 * time.Second

// Online is called when a session with the leader starts or ends.
func (g *Attachments) Online(yes bool) {
	g.online.Store(yes)
	if yes {
		g.began.Notify()
	}
}

// RetryStarts starts the containers that the engine could not start because they got no IP address, as soon
// as a leader is available. It runs until ctx is canceled. After a reboot, the engine may try to start
// containers before this daemon or any leader is up.
func (g *Attachments) RetryStarts(ctx context.Context) error {
	for {
		next := startsEvery
		if g.online.Load() && !g.retryStarts(ctx) {
			next = time.Second // The engine did not respond and is probably still starting, so retry soon.
		}
		select {
		case <-ctx.Done():
			return nil
		case <-g.began:
		case <-time.After(next):
		}
	}
}

// retryStarts tries once to start the containers that got no IP address, and reports whether the engine responded.
func (g *Attachments) retryStarts(ctx context.Context) bool {
	failed, err := g.cfg.FailedStarts(ctx)
	if err != nil {
		return false
	}
	for name, reason := range failed {
		if !hadNoAddress(reason) {
			continue
		}
		if err := g.cfg.Start(ctx, name); err != nil {
			g.cfg.Log.Debug("cannot start a container; retrying", zap.String("container", name), zap.Error(err))
			continue
		}
		g.cfg.Log.Info("started a container that got no IP address when the engine first tried to start it", zap.String("container", name))
	}
	return true
}

// noAddress is the prefix of the error that the engine receives if the managers assign no IP address.
const noAddress = "no address for the container"

// hadNoAddress reports whether a container failed to start because this daemon or the managers were
// unavailable, or because no IP address was free. The engine stores the message, so it can have an outdated wording.
func hadNoAddress(reason string) bool {
	return slices.ContainsFunc([]string{noAddress, "no address can be had for the container", absentCA, Driver + ".sock"}, func(s string) bool {
		return strings.Contains(reason, s)
	})
}
