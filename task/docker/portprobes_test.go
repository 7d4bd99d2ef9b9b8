package docker

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/task"
)

func TestProbeSockets(t *testing.T) {
	for _, tt := range []struct {
		sockets string
		dialed  portState
		want    string
	}{
		{"[::]:80 127.0.0.11:41000", refuses, "open [80] closed [] others [80] loopback []"},
		{"0.0.0.0:81 [::]:81", unreachable, "open [] closed [80] others [81] loopback []"},
		{"127.0.0.1:80", refuses, "open [] closed [80] others [] loopback [80]"},
		{"127.0.0.11:41000", accepts, "open [80] closed [] others [] loopback []"},
		{"127.0.0.11:41000", unreachable, "open [] closed [] others [] loopback []"},
	} {
		p := probeSockets(socketsAt(tt.sockets), []uint16{80}, func(uint16) portState { return tt.dialed })
		if got := fmt.Sprintf("open %v closed %v others %v loopback %v", p.Open, p.Closed, p.Others, p.Loopback); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.sockets, got, tt.want)
		}
	}
}

func TestRouteAnnouncesItsOwnTimeout(t *testing.T) {
	withRoutedTask(t, []uint16{80}, func(r *routedTask) {
		r.listens.Store("127.0.0.1:80")
		c := &task.Container{TaskID: "t1", Phase: task.Running, PID: 7, Health: task.Healthy, PortError: waitsUntil(time.Now().Add(listenWithin))}
		r.routes.addFindings(context.Background(), c, r.in, nil)
		if want := notAccepted(r.must) + " yet" + waitsUntil(time.Now().Add(otherPortWithin)); c.PortError != want {
			t.Errorf("got %q, want %q", c.PortError, want)
		}
	})
}
