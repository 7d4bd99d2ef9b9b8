package task

import (
	"bufio"
	"context"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// minStopDelay is the delay between removing a task from the routing mesh and sending its stop signal. A
// connection made just before the removal waits in the accept queue of the task's socket, and a server that
// closes its socket on the signal would reset it. The delay covers connections that are still in transit.
// After the delay, the kernel shows whether any connections are waiting. A server that has not accepted them
// after maxBacklogWait is considered stuck.
const (
	minStopDelay   = 100 * time.Millisecond
	maxBacklogWait = 3 * time.Second
	backlogPoll    = 20 * time.Millisecond
)

// These are the states of TCP sockets in the kernel's tables.
const (
	socketTimeWait  = "06"
	socketListening = "0A"
)

// waitForBacklog gives a task time to accept the connections that were just made to it.
func waitForBacklog(ctx context.Context, s *api.NodeState, a *api.Assignment, c *Container) {
	if a == nil || len(a.Task.Networks) == 0 && !a.Task.Shares().Network {
		return
	}
	delayEnd := time.Now().Add(minStopDelay)
	if isLastTask(s, a) {
		// The service is unavailable until this task has stopped and its replacement runs. Waiting for
		// connections in transit would turn away more clients than it saves, so only open ones are waited for.
		for time.Until(delayEnd) > backlogPoll && ctx.Err() == nil {
			if isWithoutClients(c.PID) {
				return
			}
			notify.Sleep(ctx, backlogPoll)
		}
	}
	notify.Sleep(ctx, time.Until(delayEnd))
	for deadline := time.Now().Add(maxBacklogWait); hasBacklog(c.PID) && time.Now().Before(deadline) && ctx.Err() == nil; {
		notify.Sleep(ctx, backlogPoll)
	}
}

// isLastTask reports whether no other task serves the clients of a task that has been drained, and the mesh
// does not hold their connections either.
func isLastTask(s *api.NodeState, a *api.Assignment) bool {
	e := s.Endpoints[a.Task.ServiceID]
	if e == nil || a.Draining || a.Task.Shares().Network {
		return false
	}
	if len(e.Backends) > 0 || e.Wake != nil || e.Canary != nil {
		return false
	}
	for _, other := range s.Endpoints {
		if other.Canary != nil && other.Canary.Of == e.ServiceName {
			return false
		}
	}
	return true
}

// hasBacklog reports whether connections in the network namespace of a process wait to
// be accepted. It returns false if that cannot be determined.
func hasBacklog(pid int) bool {
	found, _ := searchSockets(pid, backlogIn)
	return found
}

// isWithoutClients reports whether no client is connected to a TCP port in the network namespace of a process.
// It returns false if that cannot be determined.
func isWithoutClients(pid int) bool {
	found, known := searchSockets(pid, clientsIn)
	return known && !found
}

// searchSockets reports whether match is true for one of the TCP socket tables in the network namespace of a
// process. known is false if no table could be opened.
func searchSockets(pid int, match func(table io.Reader) bool) (found, known bool) {
	for _, table := range []string{"tcp", "tcp6"} {
		f, err := os.Open("/proc/" + strconv.Itoa(pid) + "/net/" + table)
		if err != nil {
			continue // this system does not have the table, or the process has just exited
		}
		found, known = match(f), true
		_ = f.Close()
		if found {
			break
		}
	}
	return found, known
}

// backlogIn reports whether one of the kernel's socket tables shows connections that wait to be accepted.
// Listening sockets come first in the table, and their receive queue is the number of waiting connections.
func backlogIn(table io.Reader) bool {
	lines := bufio.NewScanner(table)
	lines.Scan() // Skip the header line of the socket table.
	for lines.Scan() {
		f := strings.Fields(lines.Text())
		if len(f) < 5 || f[3] != socketListening {
			return false
		}
		_, queue, _ := strings.Cut(f[4], ":")
		if n, err := strconv.ParseUint(queue, 16, 32); err == nil && n > 0 {
			return true
		}
	}
	return false
}

// clientsIn reports whether one of the kernel's socket tables shows a connection to a listening port. That
// includes unfinished handshakes and connections that wait to be accepted. An unreadable table may have one.
func clientsIn(table io.Reader) bool {
	listening := map[string]bool{}
	lines := bufio.NewScanner(table)
	lines.Scan() // Skip the header line of the socket table.
	for lines.Scan() {
		f := strings.Fields(lines.Text())
		if len(f) < 4 {
			return true
		}
		_, port, _ := strings.Cut(f[1], ":")
		switch state := f[3]; {
		case state == socketListening:
			listening[port] = true
		case state != socketTimeWait && listening[port]:
			return true
		}
	}
	return lines.Err() != nil
}
