package compose

import (
	"context"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// logFollower prints the new lines of services that appear one after another. It ignores errors, because the command that
// uses it reports a cluster that does not answer.
type logFollower struct {
	cli     *command.CLI
	printer *logPrinter
	since   string

	// followed has the IDs of the services, and cancels ends their requests.
	followed map[string]bool
	cancels  []context.CancelFunc
	streams  sync.WaitGroup
}

// newLogFollower returns a follower for the lines after a time in the format of RFC 3339.
func newLogFollower(cli *command.CLI, printer *logPrinter, since string) *logFollower {
	began, err := time.Parse(time.RFC3339Nano, since)
	if err != nil {
		began = time.Now()
	}
	return &logFollower{cli: cli, printer: printer, since: began.UTC().Format(time.RFC3339Nano), followed: map[string]bool{}}
}

// follow starts to follow a service, unless it does that already. It connects again when a manager is lost.
func (f *logFollower) follow(ctx context.Context, s *deployed) {
	f.printer.learn(s)
	if f.followed[s.ID] {
		return
	}
	f.followed[s.ID] = true
	ctx, cancel := context.WithCancel(ctx)
	f.cancels = append(f.cancels, cancel)
	f.streams.Go(func() {
		for {
			_ = readLogs(ctx, f.cli, endpoint.LogsParams{Names: []string{s.Spec.Name}, Since: f.since, Follow: true}, f.printer.request())
			if !notify.Sleep(ctx, time.Second) {
				return
			}
		}
	})
}

// catchUpTimeout keeps a node that does not answer from delaying the report of an exit for long.
const catchUpTimeout = 10 * time.Second

// catchUp prints what a service has written so far, and its stream has not delivered yet.
func (f *logFollower) catchUp(ctx context.Context, s *deployed) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	_ = readLogs(ctx, f.cli, endpoint.LogsParams{Names: []string{s.Spec.Name}, Since: f.since}, f.printer.request())
}

// close ends all requests.
func (f *logFollower) close() {
	for _, cancel := range f.cancels {
		cancel()
	}
	f.streams.Wait()
}
