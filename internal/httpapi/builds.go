package httpapi

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/images/buildapi"
)

// buildImage starts an image build on a node, and copies stream frames between the client and the node until
// the build ends or either side disconnects.
func (s *server) buildImage(w http.ResponseWriter, r *request) error {
	build, err := readOptions[api.BuildRequest](r)
	if err != nil {
		return err
	}
	if w, err = r.stream(w, buildapi.Allowed(build.BuildSubject)); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	name, node, err := buildapi.Start(ctx, r.control, build)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = node.Close() })() // interrupts a blocked read
	if s.journal != nil {
		e := callerOf(ctx).Entry("build", "image", node.Image)
		e.Stack, e.Changes = build.Stack, []string{"for " + build.Service + " on node " + name}
		s.journal.Add(e)
	}
	rc := http.NewResponseController(w)
	out := flushing{w, rc}
	w.Header().Set("Content-Type", endpoint.MediaBuild)
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		_, _ = io.Copy(node, r.Body)
		_, _ = io.Copy(io.Discard, r.Body)
	}()
	ended := false
	if err = api.WriteFrame(out, api.FrameNode, []byte(name)); err == nil {
		ended, _ = copyFrames(out, node)
	}
	if err == nil && !ended {
		result := api.BuildResult{Error: "the node stopped answering", Retry: true}
		if lost := r.lost(); lost != nil {
			result = api.BuildResult{Error: lost.Error()}
		}
		if cause := context.Cause(ctx); api.ReasonOf(cause).Code == api.ReasonCanceled {
			result = api.BuildResult{Error: cause.Error()}
		}
		_ = api.WriteFrameJSON(out, api.FrameResult, result) // This fails if the client has disconnected, which is harmless.
	}
	_ = node.Close()
	// Keep reading the request for a while. If the connection were closed now, a client that is still sending
	// files could lose the result before reading it.
	_ = rc.SetReadDeadline(time.Now().Add(resultTime))
	<-sent
	return nil
}
