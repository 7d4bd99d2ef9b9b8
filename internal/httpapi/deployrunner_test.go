package httpapi

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/access"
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
	// hook, if set, is called before each request of a deployment is served.
	hook atomic.Pointer[func(*http.Request)]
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
	running.Go(func() { _ = deployapi.Run(ctx, r.node.Control(), r.handlerFor, nil) })
	r.stop = func() {
		cancel()
		running.Wait()
	}
}

func (r *deploymentRunner) handlerFor(caller access.Caller) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if hook := r.hook.Load(); hook != nil {
			(*hook)(request)
		}
		if request.Context().Err() != nil {
			return
		}
		r.recorder.record(request)
		OnBehalf(r.handler, caller).ServeHTTP(w, request)
	})
}

// interruptAt calls do at the first request that matches. The request waits until do has returned, or until its
// deployment is superseded. wait returns when do has returned, and fails the test if no request has matched.
func (r *deploymentRunner) interruptAt(matches func(*http.Request) bool, do func()) (wait func()) {
	var hasMatched atomic.Bool
	done := make(chan struct{})
	r.hook.Store(new(func(request *http.Request) {
		if !matches(request) || hasMatched.Swap(true) {
			return
		}
		go func() {
			defer close(done)
			do()
		}()
		select {
		case <-done:
		case <-request.Context().Done():
		}
	}))
	return func() {
		if !hasMatched.Load() {
			r.t.Fatal("the deployment has not made the expected request")
		}
		<-done
	}
}

func updatesService(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, "/update") }

// beginsToWait matches the request with which a deployment begins to observe the services that it has written.
func beginsToWait(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, "/nodes") }
