package httpapi

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/stacks/deployapi"
)

// deploymentRunner is the leader's job that runs the submitted deployments.
type deploymentRunner struct {
	node     *fakeNode
	handler  http.Handler
	t        testing.TB
	recorder *writeRecorder
	stop     func()
	// hook, if set, is called before each write of a deployment, and when it begins to wait.
	hook atomic.Pointer[func(context.Context, write)]
}

// runDeployments starts a deploymentRunner, which stops when the test ends.
func runDeployments(t testing.TB, node *fakeNode, handler http.Handler, recorder *writeRecorder) *deploymentRunner {
	node.control.Deployments = &deployments.Logs{}
	r := &deploymentRunner{node: node, handler: handler, t: t, recorder: recorder}
	r.start()
	t.Cleanup(func() { r.stop() })
	return r
}

func (r *deploymentRunner) start() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		_ = deployapi.Run(ctx, r.node.Control(), deployapi.Parts{Host: DeploymentHost(r.handler), BeforeStep: r.beforeStep})
	})
	r.stop = func() {
		cancel()
		running.Wait()
	}
}

// interruptAt calls do at the first step that matches. The step waits until do has returned, or until its
// deployment is superseded. wait returns when do has returned, and fails the test if no step has matched.
func (r *deploymentRunner) interruptAt(matches func(write) bool, do func()) (wait func()) {
	var hasMatched atomic.Bool
	done := make(chan struct{})
	r.hook.Store(new(func(ctx context.Context, step write) {
		if !matches(step) || hasMatched.Swap(true) {
			return
		}
		go func() {
			defer close(done)
			do()
		}()
		select {
		case <-done:
		case <-ctx.Done():
		}
	}))
	return func() {
		if !hasMatched.Load() {
			r.t.Fatal("the deployment has not taken the expected step")
		}
		<-done
	}
}

func updatesService(step write) bool { return strings.HasSuffix(step.path, "/update") }

// beginsToWait matches the step with which a deployment begins to observe the services that it has written.
func beginsToWait(step write) bool { return strings.HasSuffix(step.path, "/nodes") }
