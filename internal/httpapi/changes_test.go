package httpapi

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	shoalcli "github.com/shoal-cluster/shoal/cli"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

func TestAwaitChange(t *testing.T) {
	u := newProjectUser(t, nil)
	cluster := client.NewUnix(u.recorder.socket)
	await := func(params endpoint.ChangeParams) uint64 {
		state, err := cluster.AwaitChange(t.Context(), params)
		if err != nil {
			t.Error(err)
		}
		return state.Index
	}
	before := await(endpoint.ChangeParams{})
	after := strconv.FormatUint(before, 10)
	if index := await(endpoint.ChangeParams{After: after, Within: "1ms"}); index != before {
		t.Errorf("without a change, the index went from %d to %d", before, index)
	}
	changed := make(chan uint64)
	go func() { changed <- await(endpoint.ChangeParams{After: after}) }()
	u.run("", "network create -d overlay back", 0)
	if index := <-changed; index <= before {
		t.Errorf("after a change, the index went from %d to %d", before, index)
	}
	for _, params := range []endpoint.ChangeParams{{After: "-1"}, {After: after, Within: "soon"}, {After: after, Within: "-1s"}} {
		if _, err := cluster.AwaitChange(t.Context(), params); !errdefs.IsInvalidArgument(err) {
			t.Errorf("%+v: %v", params, err)
		}
	}
}

// TestWaitingCommandsDoNotPoll lets each command wait for something that does not happen. The command must end up in a
// request that waits for a change, and must read the state again when that request returns.
func TestWaitingCommandsDoNotPoll(t *testing.T) {
	u := newStuckProject(t)
	u.Chdir(u.root + "/shop")
	for i, command := range []string{
		"compose events",
		"up worker",
		"env set KEY=new",
		"service create --no-resolve-image --name job --mode replicated-job app:1",
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		var waits, readsAfterWait atomic.Int32
		socket := u.harness.socket + "w" + strconv.Itoa(i)
		u.harness.serveAt(socket, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			isWait := r.URL.Path == endpoint.AwaitChange.Path && r.URL.Query().Has("after")
			switch {
			case isWait && waits.Add(1) == 1:
				_, _ = io.WriteString(w, `{"Index": 1}`)
				return
			case isWait:
				cancel()
			case waits.Load() > 0:
				readsAfterWait.Add(1)
			}
			u.harness.handler.ServeHTTP(w, r)
		}))
		args := append([]string{"shoal", "--host", "unix://" + socket}, strings.Fields(command)...)
		var out strings.Builder
		shoalcli.App{Build: testBuild}.Run(ctx, args, strings.NewReader(""), &out, &out)
		cancel()
		if waits.Load() < 2 || readsAfterWait.Load() == 0 {
			t.Errorf("%s: %d waits for a change, and %d reads after the first:\n%s", command, waits.Load(), readsAfterWait.Load(), &out)
		}
	}
}
